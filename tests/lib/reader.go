// Reads a key through a context with the Go package (see readers.py).
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

var client *kvd.Client

func run(command, argument string) (value []byte, err error) {
	if command == "open" {
		if client != nil {
			client.Close()
		}
		client, err = kvd.Connect(argument)
		return nil, err
	}
	timeout, err := time.ParseDuration(argument + "ms")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	found, err := client.Get(ctx, "key")
	if err != nil {
		return nil, err
	}
	return found.Kvs[0].Value, nil
}

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		command, argument, _ := strings.Cut(lines.Text(), " ")
		if value, err := run(command, argument); err != nil {
			fmt.Println("error", strings.ReplaceAll(err.Error(), "\n", "; "))
		} else {
			fmt.Println("ok", string(value))
		}
	}
}
