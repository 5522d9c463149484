// The clients that use the Go package: holder-go MODE NAME. main lists the modes, and locks.py,
// followers.py, scripts.py and closing.py describe them.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

const compacted, finished, lost = 6, 42, 122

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

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func observe(client *kvd.Client, name string) {
	for leader, err := range client.Election(name).Observe(context.Background()) {
		must(err)
		fmt.Println(leader.Key)
	}
}

func watch(client *kvd.Client, key string) {
	for event, err := range client.Watch(context.Background(), key) {
		if errors.Is(err, kvd.ErrCompacted) || errors.Is(err, kvd.ErrRestored) {
			log.Print(err)
			os.Exit(compacted)
		}
		must(err)
		fmt.Printf("%s\n", event.Kv.Value)
	}
}

func view(client *kvd.Client, prefix string) {
	view, err := client.View(context.Background(), prefix)
	must(err)
	for values, err := range view.Changes(context.Background()) {
		must(err)
		for _, value := range values {
			fmt.Printf("%s\n", value)
		}
	}
}

func lease(client *kvd.Client, prefix string) {
	for {
		session, err := client.NewSession(context.Background(), ttl)
		must(err)
		_, err = client.Put(session.Context(), prefix+host, host, clientv3.WithLease(session.Lease()))
		if err == nil {
			<-session.Done()
		}
		log.Print(err, session.Close())
	}
}

func register(client *kvd.Client, prefix string) {
	_, err := client.Register(context.Background(), prefix+host, host, ttl)
	must(err)
	select {}
}

// closeClients ends each kind of request at random moments, and then closes the etcd client.
func closeClients(_ *kvd.Client, name string) {
	seed, err := strconv.ParseInt(os.Getenv("SEED"), 10, 64)
	must(err)
	choice, longTTL := rand.New(rand.NewSource(seed)), kvd.TTL(2*time.Minute)
	for round := range 21 {
		etcd := connect()
		client, delay := kvd.New(etcd), time.Duration(choice.Int63n(int64(4*time.Millisecond)<<(round/3)))
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(delay, cancel)
		switch round % 3 {
		case 0:
			_, err = client.Lock(ctx, name, longTTL)
		case 1:
			_, err = client.Election(name).Campaign(ctx, host, longTTL)
		default:
			err = waitInClosingSession(ctx, client, name, longTTL)
		}
		if err == nil {
			log.Fatal("acquired a lock that is taken")
		}
		must(etcd.Close())
	}
}

func waitInClosingSession(ctx context.Context, client *kvd.Client, name string,
	ttl kvd.LockOption) error {
	session, err := client.NewSession(ctx, ttl)
	if err != nil {
		return err
	}
	closed := make(chan error)
	context.AfterFunc(ctx, func() { closed <- session.Close() })
	_, err = session.Lock(context.Background(), name)
	must(<-closed)
	return err
}

// countGoroutines keeps the file that usage.py reads.
func countGoroutines() {
	for ; ; time.Sleep(500 * time.Millisecond) {
		must(os.WriteFile("goroutines.new", []byte(strconv.Itoa(runtime.NumGoroutine())), 0o600))
		must(os.Rename("goroutines.new", "goroutines"))
	}
}

func connect() *clientv3.Client {
	files, err := kvd.WithTLSFiles(os.Getenv("KVCTL_CACERT"), os.Getenv("KVCTL_CERT"),
		os.Getenv("KVCTL_KEY"))
	must(err)
	etcd, err := clientv3.New(clientv3.Config{DialOptions: []grpc.DialOption{files},
		Logger:    zap.NewNop(),
		Endpoints: strings.Split(os.Getenv("KVCTL_ENDPOINTS"), ","),
		Username:  os.Getenv("KVCTL_USER"), Password: os.Getenv("KVCTL_PASSWORD")})
	must(err)
	return etcd
}

func main() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	client := kvd.New(connect())
	go countGoroutines()
	if run, found := map[string]func(*kvd.Client, string){"observe": observe, "watch": watch,
		"view": view, "lease": lease, "register": register, "close": closeClients}[os.Args[1]]; found {
		run(client, os.Args[2])
		return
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
