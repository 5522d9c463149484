// Like server.py, with viper as the watcher.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"sync/atomic"

	"github.com/fsnotify/fsnotify"
	"github.com/spf13/viper"
)

func main() {
	var value atomic.Value
	load := func(fsnotify.Event) {
		port := viper.GetString("port")
		last, err := os.ReadFile(os.Getenv("CONF") + "/sub/last.ini")
		if err != nil || strings.TrimSpace(string(last)) != "port="+port {
			port += " " + string(last)
		}
		value.Store(port)
	}
	viper.SetConfigFile(os.Getenv("CONF") + "/server.ini")
	viper.SetConfigType("env")
	if err := viper.ReadInConfig(); err != nil {
		log.Fatal(err)
	}
	load(fsnotify.Event{})
	viper.OnConfigChange(load)
	viper.WatchConfig()
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, value.Load())
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
