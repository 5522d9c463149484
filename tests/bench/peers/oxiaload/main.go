//go:build oxia

// Command oxiaload runs one workload of the peers program on Oxia. It is a separate program,
// because Oxia's client replaces gRPC's codec for the whole process. The build tag keeps
// "go vet ./..." from downloading and compiling that client.
//
// It prints the number of completed calls when each caller has made its first, and again for each
// line of its input. It exits at the end of its input, or at the first error.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oxia-db/oxia/oxia"
)

var (
	address   = flag.String("address", "", "any server; the clients find the shard's leader")
	operation = flag.String("operation", "", `"put", "local read", or "fill" to write all keys once`)
	callers   = flag.Int("callers", 1, "number of goroutines")
	clients   = flag.Int("clients", 1, "number of clients that they share")
	keys      = flag.Int("keys", 1, "number of keys")
	value     = flag.String("value", "", "the value of each put")
)

func check(err error) {
	if err != nil {
		log.Fatal("oxiaload: ", err)
	}
}

func key(index int) string { return fmt.Sprint("key", index) }

// dial lets only a shared client wait for a batch. Without that, it would send one call at a time.
func dial() oxia.SyncClient {
	var linger time.Duration
	if *callers > *clients {
		linger = time.Millisecond
	}
	client, err := oxia.NewSyncClient(*address, oxia.WithBatchLinger(linger))
	check(err)
	return client
}

func fill() {
	client, err := oxia.NewAsyncClient(*address)
	check(err)
	var results []<-chan oxia.PutResult
	for i := range *keys {
		results = append(results, client.Put(key(i), []byte(*value)))
	}
	for _, result := range results {
		check((<-result).Err)
	}
}

func repeat(step func(oxia.SyncClient) error) {
	all := make([]oxia.SyncClient, *clients)
	var starting sync.WaitGroup
	for i := range all {
		starting.Go(func() { all[i] = dial() })
	}
	starting.Wait()
	var completed atomic.Int64
	var stopping atomic.Bool
	var running sync.WaitGroup
	starting.Add(*callers)
	for i := range *callers {
		running.Go(func() {
			check(step(all[i%len(all)]))
			starting.Done()
			for !stopping.Load() {
				check(step(all[i%len(all)]))
				completed.Add(1)
			}
		})
	}
	starting.Wait()
	for input, more := bufio.NewScanner(os.Stdin), true; more; more = input.Scan() {
		fmt.Println(completed.Load())
	}
	stopping.Store(true)
	running.Wait()
}

func main() {
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelError)
	ctx, data := context.Background(), []byte(*value)
	switch *operation {
	case "fill":
		fill()
	case "put":
		repeat(func(c oxia.SyncClient) error {
			_, _, err := c.Put(ctx, key(rand.N(*keys)), data)
			return err
		})
	case "local read":
		repeat(func(c oxia.SyncClient) error {
			_, _, _, err := c.Get(ctx, key(rand.N(*keys))) // a missing key is an error
			return err
		})
	default:
		check(fmt.Errorf("unknown operation %q", *operation))
	}
}
