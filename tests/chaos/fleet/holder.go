// Uses the Go package (see locks.py). "lock", "session" and "campaign" hold $ROW again and again,
// and "observe NAME" prints the key of each leader.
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

var host, row, ttl = os.Getenv("HOST"), os.Getenv("ROW"), kvd.TTL(10 * time.Second)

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
	lock, err := client.Lock(context.Background(), row, ttl)
	if err != nil {
		return err
	}
	return errors.Join(work(lock, signals), lock.Unlock())
}

// inSession keeps its session between rounds, so a hold that it leaks stays in the queue.
func inSession() func(*kvd.Client, chan os.Signal) error {
	var session *kvd.Session
	return func(client *kvd.Client, signals chan os.Signal) (err error) {
		ctx := context.Background()
		if session == nil || session.Context().Err() != nil {
			if session, err = client.NewSession(ctx, ttl); err != nil {
				return err
			}
		}
		lock, err := session.Lock(ctx, row)
		if err == nil {
			err = errors.Join(workInSession(session, lock, signals), lock.Unlock())
		}
		if err != nil && !isAlive(session, client) {
			_ = session.Close() // reports the same loss
			session = nil
		}
		return err
	}
}

// isAlive asks the cluster, because a session notices a revocation only at its next renewal.
func isAlive(session *kvd.Session, client *kvd.Client) bool {
	_, err := client.Put(session.Context(), "/sessions/"+host, "", clientv3.WithLease(session.Lease()))
	return err == nil
}

// workInSession holds a second lock meanwhile, whose upgrade must fail, and enters the first again.
func workInSession(session *kvd.Session, lock *kvd.Lock, signals chan os.Signal) error {
	own, err := session.Lock(lock.Context(), host, kvd.Shared())
	if err != nil {
		return err
	}
	defer own.Unlock()
	if _, err := session.Lock(lock.Context(), host); !errors.Is(err, kvd.ErrDeadlock) {
		return fmt.Errorf("the upgrade is no deadlock: %w", err)
	}
	inner, err := session.TryLock(lock.Context(), row)
	if err != nil {
		return err
	}
	if inner.Token() != lock.Token() {
		return errors.New("the inner lock has another token")
	}
	return errors.Join(work(inner, signals), inner.Unlock())
}

func campaign(client *kvd.Client, signals chan os.Signal) error {
	leader, err := client.Election(row).Campaign(context.Background(), host, ttl)
	if err != nil {
		return err
	}
	if err = leader.Proclaim(context.Background(), host+" leads"); err == nil {
		err = work(leader.Lock, signals)
	}
	return errors.Join(err, leader.Resign())
}

func observe(election *kvd.Election) {
	for leader, err := range election.Observe(context.Background()) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(leader.Key)
	}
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
	if os.Args[1] == "observe" {
		observe(client.Election(os.Args[2]))
	}
	round := map[string]func(*kvd.Client, chan os.Signal) error{
		"lock": hold, "session": inSession(), "campaign": campaign}[os.Args[1]]
	for {
		if err := round(client, signals); err == nil {
			fmt.Println("result", host, finished)
		} else if errors.Is(err, kvd.ErrLockLost) {
			fmt.Printf("result %s %d %q\n", host, lost, err)
		} else {
			fmt.Printf("result %s 1 %q\n", host, err)
		}
		<-signals
	}
}
