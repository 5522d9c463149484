// The counterpart of settings_app.py: settings_app KEY CACHE.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

func parse(document []byte) (config struct{ Port int }, err error) {
	if len(document) > 0 {
		err = json.Unmarshal(document, &config)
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
	client, err := kvd.Connect("")
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	settings, err := kvd.NewSettings(ctx, client, os.Args[1], parse, os.Args[2])
	cancel()
	if err != nil {
		fmt.Println("refused", describe(err))
		return
	}
	changed, notified := settings.Changed(), settings.Current().Port
	for last := ""; ; {
		state := fmt.Sprintln(settings.Current().Port, notified, describe(settings.Err()))
		if state != last {
			last = state
			fmt.Print(state)
		}
		select {
		case <-changed:
			if changed, notified = settings.Changed(), settings.Current().Port; notified == 999 {
				settings.Close()
			}
		case <-time.After(50 * time.Millisecond):
		}
	}
}
