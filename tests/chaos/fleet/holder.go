// Holds the lock $ROW again and again with the Go package (see locks.py).
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

const finished, lost = 42, 122

var host = os.Getenv("HOST")

// work makes fenced writes until a signal or the loss of the lock.
func work(lock *kvd.Lock, signals chan os.Signal) error {
	fmt.Println("start", host, lock.Token(), os.Getpid())
	defer fmt.Println("end", host)
	if _, err := lock.Put(context.Background(), "/fenced/"+host, "first"); err != nil {
		return err
	}
	select {
	case <-signals:
		_, err := lock.Put(context.Background(), "/fenced/"+host, "last")
		return err
	case <-lock.Context().Done():
		time.Sleep(500 * time.Millisecond) // stopping takes a while
		return context.Cause(lock.Context())
	}
}

func hold(client *kvd.Client, signals chan os.Signal) error {
	lock, err := client.Lock(context.Background(), os.Getenv("ROW"), kvd.TTL(10*time.Second))
	if err != nil {
		return err
	}
	return errors.Join(work(lock, signals), lock.Unlock())
}

func main() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	tls, err := transport.TLSInfo{TrustedCAFile: os.Getenv("KVCTL_CACERT"),
		CertFile: os.Getenv("KVCTL_CERT"), KeyFile: os.Getenv("KVCTL_KEY")}.ClientConfig()
	if err != nil {
		log.Fatal(err)
	}
	etcd, err := clientv3.New(clientv3.Config{TLS: tls, Logger: zap.NewNop(),
		Endpoints: strings.Split(os.Getenv("KVCTL_ENDPOINTS"), ","),
		Username:  os.Getenv("KVCTL_USER"), Password: os.Getenv("KVCTL_PASSWORD")})
	if err != nil {
		log.Fatal(err)
	}
	client := kvd.New(etcd)
	for {
		if err := hold(client, signals); err == nil {
			fmt.Println("result", host, finished)
		} else if errors.Is(err, kvd.ErrLockLost) {
			fmt.Printf("result %s %d %q\n", host, lost, err)
		} else {
			fmt.Printf("result %s 1 %q\n", host, err)
		}
		<-signals
	}
}
