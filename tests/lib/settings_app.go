// The counterpart of settings_app.py: settings_app KEY CACHE.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"
	_ "unsafe" // for go:linkname

	"kvd.invalid/kvd.git/cli/go/kvd"
)

//go:linkname cachePatience kvd.invalid/kvd.git/cli/go/kvd.cachePatience
var cachePatience time.Duration

func parse(document []byte) (config struct{ Port int }, err error) {
	document, marked := bytes.CutPrefix(document, []byte("\uFEFF"))
	if len(document) > 0 {
		err = json.Unmarshal(document, &config)
	}
	if marked && config.Port == 77 {
		config.Port = 78
	} else if marked && config.Port != 0 {
		err = errors.New("a byte order mark")
	}
	if config.Port == -1 {
		panic("crash")
	}
	return config, err
}

func describe(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, kvd.ErrInvalidSettings):
		return "invalid " + err.Error()
	}
	return "failed " + err.Error()
}

func main() {
	if os.Getenv("PATIENT") != "" {
		cachePatience = 2 * time.Minute
	}
	client, err := kvd.Connect("")
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	settings, err := kvd.NewSettings(ctx, client, os.Args[1], parse, os.Args[2])
	cancel()
	if err != nil {
		fmt.Println("refused", describe(err))
		time.Sleep(time.Hour) // the package logs in the background
		return
	}
	var readers [2]atomic.Int64
	for i := range readers {
		go func() {
			for {
				changed := settings.Changed()
				readers[i].Store(int64(settings.Current().Port))
				<-changed
			}
		}()
	}
	for last := ""; ; time.Sleep(50 * time.Millisecond) {
		notified := fmt.Sprint(readers[0].Load())
		if other := fmt.Sprint(readers[1].Load()); other != notified {
			notified += "/" + other
		}
		state := fmt.Sprintln(settings.Current().Port, notified, describe(settings.Err()))
		if state != last {
			last = state
			fmt.Print(state)
		}
		if notified == "999" {
			settings.Close()
		}
	}
}
