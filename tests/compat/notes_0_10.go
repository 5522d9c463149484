// The Go programs of test_notes_0_10.py, which builds them with both versions of the package.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"kvd.invalid/kvd.git/cli/go/kvd"
)

// Together, the events exceed the windows of a stream and of a connection.
const events, eventSize = 80, 256 << 10

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func hold() {
	lock := must(must(kvd.Connect("")).Lock(ctx, "app/lock", kvd.TTL(10*time.Second)))
	fmt.Println("held")
	<-lock.Context().Done()
	fmt.Println("lost")
}

// watchLate makes calls while it does not read its watch, and then counts the events.
func watchLate() {
	client, n := must(kvd.Connect("")), 0
	changes := client.Watch(ctx, "app/a")
	must(client.Put(ctx, "app/a", "first"))
	for _, err := range changes {
		if n = must(n+1, err); n == 1 {
			for range events - 1 {
				must(client.Put(ctx, "app/a", strings.Repeat("v", eventSize)))
			}
			must(client.Get(ctx, "app/a"))
		} else if n == events {
			break
		}
	}
	fmt.Println(n)
}

func main() {
	switch os.Args[1] {
	case "hold":
		hold()
	case "watch-late":
		watchLate()
	case "Connect":
		must(must(kvd.Connect("")).Get(ctx, "app/a"))
	case "EtcdConfig":
		must(must(clientv3.New(must(kvd.EtcdConfig("")))).Get(ctx, "app/a"))
	}
}
