// Holds locks and leases through the Go package, or with the argument "etcd" through etcd's client
// (see stalls.py).
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

const (
	parallel   = 32
	writePause = 500 * time.Millisecond
)

// holder acquires a lock, or only a lease if the name is empty. The result ends with the loss.
type holder func(name string, ttl int) context.Context

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func etcdHolder(etcd *clientv3.Client) holder {
	return func(name string, ttl int) context.Context {
		session := must(concurrency.NewSession(etcd, concurrency.WithTTL(ttl)))
		if name != "" {
			must(0, concurrency.NewMutex(session, name).Lock(context.Background()))
		}
		return session.Ctx()
	}
}

func kvdHolder(client *kvd.Client) holder {
	return func(name string, ttl int) context.Context {
		option := kvd.TTL(time.Duration(ttl) * time.Second)
		if name == "" {
			return must(client.NewSession(context.Background(), option)).Context()
		}
		return must(client.Lock(context.Background(), name, option)).Context()
	}
}

func write(kv clientv3.KV) {
	for range time.Tick(writePause) {
		_, _ = kv.Put(context.Background(), "/own", "") // the fault may fail it
	}
}

func connect(endpoints string) (holder, clientv3.KV) {
	config := clientv3.Config{Endpoints: strings.Split(endpoints, ","), Logger: zap.NewNop()}
	config.DialOptions = append(config.DialOptions,
		must(kvd.WithTLSFiles(os.Getenv("ca_file"), os.Getenv("cert_file"), os.Getenv("key_file"))))
	etcd := must(clientv3.New(config))
	if len(os.Args) > 1 {
		return etcdHolder(etcd), etcd
	}
	client := kvd.New(etcd)
	return kvdHolder(client), client
}

func main() {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	log.SetOutput(os.Stderr)
	var last string
	var hold holder
	var kv clientv3.KV
	for {
		var endpoints, client, name string
		var ttl, count int
		if _, err := fmt.Scan(&endpoints, &client, &ttl, &count); err != nil {
			return
		}
		if client != last {
			last = client
			hold, kv = connect(endpoints)
		}
		if count == 0 {
			go write(kv)
		}
		if count == 1 {
			name = fmt.Sprintf("%s/%d", client, ttl)
		}
		var all sync.WaitGroup
		slots := make(chan struct{}, parallel)
		for range count {
			slots <- struct{}{}
			all.Go(func() {
				held := hold(name, ttl)
				context.AfterFunc(held, func() { fmt.Println("lost", client, ttl, context.Cause(held)) })
				<-slots
			})
		}
		all.Wait()
		fmt.Println("held")
	}
}
