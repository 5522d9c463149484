// Runs commands through the Go package, one JSON object per line (see drivers.py).
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

const defaultTTL = 30

type command struct {
	Op, Key, Value, Lock, Owner, Session string
	Shared                               bool
	Count                                int
	Slots                                *int
	Wait                                 *float64
	TTL, Timeout                         float64
}

// locker is a client or a session.
type locker interface {
	Lock(context.Context, string, ...kvd.LockOption) (*kvd.Lock, error)
	TryLock(context.Context, string, ...kvd.LockOption) (*kvd.Lock, error)
}

var (
	locks    = map[string]*kvd.Lock{}
	sessions = map[string]*kvd.Session{}
	leaders  = map[string]*kvd.Leadership{}
	observed func() (kvd.Leader, error, bool)
	many     []*kvd.Lock
)

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }

func acquire(ctx context.Context, client locker, c command) (*kvd.Lock, error) {
	opts := []kvd.LockOption{kvd.Owner(c.Owner)}
	if c.Session != "" {
		client = sessions[c.Session]
	}
	if c.Session == "" || c.TTL != defaultTTL {
		opts = append(opts, kvd.TTL(seconds(c.TTL)))
	}
	if c.Shared {
		opts = append(opts, kvd.Shared())
	}
	if c.Slots != nil {
		opts = append(opts, kvd.Slots(*c.Slots))
	}
	if c.Wait != nil && *c.Wait == 0 {
		return client.TryLock(ctx, c.Key, opts...)
	}
	if c.Wait != nil {
		opts = append(opts, kvd.Wait(seconds(*c.Wait)))
	}
	return client.Lock(ctx, c.Key, opts...)
}

func run(client *kvd.Client, c command) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), seconds(c.Timeout))
	defer cancel()
	var keys clientv3.KV = client
	if c.Lock != "" {
		keys = locks[c.Lock]
	}
	switch c.Op {
	case "lock":
		lock, err := acquire(ctx, client, c)
		if err != nil {
			return nil, err
		}
		locks[c.Lock] = lock
		return lock.Token(), nil
	case "crowd": // waiters in the background, which pass the lock on
		for range c.Count {
			go func() {
				lock, err := acquire(context.Background(), client, c)
				must(err)
				must(lock.Unlock())
			}()
		}
		return nil, nil
	case "unlock":
		return nil, locks[c.Lock].Unlock()
	case "lost":
		held := locks[c.Lock].Context()
		select {
		case <-held.Done():
		case <-ctx.Done():
		}
		return errors.Is(context.Cause(held), kvd.ErrLockLost), nil
	case "get":
		res, err := keys.Get(ctx, c.Key)
		if err != nil || len(res.Kvs) == 0 {
			return nil, err
		}
		return string(res.Kvs[0].Value), nil
	case "put":
		res, err := keys.Put(ctx, c.Key, c.Value)
		if err != nil {
			return nil, err
		}
		return res.Header.Revision, nil
	case "delete":
		res, err := keys.Delete(ctx, c.Key)
		if err != nil {
			return nil, err
		}
		return res.Deleted, nil
	case "create":
		res, err := keys.Txn(ctx).If(clientv3.Compare(clientv3.Version(c.Key), "=", 0)).
			Then(clientv3.OpPut(c.Key, c.Value)).Commit()
		if err != nil || !res.Succeeded {
			return 0, err
		}
		return res.Header.Revision, nil
	case "rewrite": // the response contains the value eight times
		ops := slices.Repeat([]clientv3.Op{clientv3.OpGet(c.Key)}, 8)
		_, err := keys.Txn(ctx).Then(append(ops, clientv3.OpPut(c.Key, c.Value))...).Commit()
		return nil, err
	}
	return runSessions(ctx, client, c)
}

func runSessions(ctx context.Context, client *kvd.Client, c command) (any, error) {
	switch c.Op {
	case "session":
		session, err := client.NewSession(ctx, kvd.TTL(seconds(c.TTL)))
		if err != nil {
			return nil, err
		}
		sessions[c.Session] = session
		return session.Lease(), nil
	case "close":
		return nil, sessions[c.Session].Close()
	case "hold-many":
		many = make([]*kvd.Lock, c.Count)
		return nil, parallel(c.Count, func(i int) (err error) {
			one := c
			one.Key += strconv.Itoa(i)
			many[i], err = acquire(ctx, client, one)
			return err
		})
	case "lost-many":
		lost := []string{}
		for _, lock := range many {
			if lock.Context().Err() != nil {
				lost = append(lost, lock.Key())
			}
		}
		return lost, nil
	case "unlock-many":
		return nil, parallel(len(many), func(i int) error {
			if lost := many[i].Context().Err() != nil; lost {
				_ = many[i].Unlock()
				return nil
			}
			return many[i].Unlock()
		})
	case "contend":
		return contend(ctx, client, c)
	}
	return runElections(ctx, client.Election(c.Key), c)
}

func runElections(ctx context.Context, election *kvd.Election, c command) (any, error) {
	switch c.Op {
	case "campaign":
		opts := []kvd.LockOption{kvd.TTL(seconds(c.TTL))}
		if c.Wait != nil {
			opts = append(opts, kvd.Wait(seconds(*c.Wait)))
		}
		if c.Shared {
			opts = append(opts, kvd.Shared())
		}
		leader, err := election.Campaign(ctx, c.Value, opts...)
		if err != nil {
			return nil, err
		}
		leaders[c.Lock], locks[c.Lock] = leader, leader.Lock
		return leader.Token(), nil
	case "proclaim":
		return nil, leaders[c.Lock].Proclaim(ctx, c.Value)
	case "resign":
		return nil, leaders[c.Lock].Resign()
	case "leader":
		return election.Leader(ctx)
	case "observe":
		observed, _ = iter.Pull2(election.Observe(context.Background()))
		fallthrough
	case "observed":
		leader, err, _ := observed()
		return leader, err
	}
	panic("unknown command " + c.Op)
}

func parallel(n int, work func(int) error) error {
	failed := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { failed[i] = work(i) })
	}
	all.Wait()
	return cmp.Or(failed...)
}

// contend lets six sessions, which stay open, take random locks in any order and often give up. It
// checks that no two hold the same lock, and counts the outcomes.
func contend(ctx context.Context, client *kvd.Client, c command) (map[string]int, error) {
	var mu sync.Mutex
	outcomes, holders := map[string]int{}, map[string]*kvd.Session{}
	round := func(session *kvd.Session) (err error) {
		for range 3 {
			name := c.Key + strconv.Itoa(rand.N(3))
			limited, cancel := context.WithTimeout(ctx, time.Duration(1<<rand.N(31)))
			lock, failure := session.Lock(limited, name)
			cancel()
			outcome := "acquired"
			if failure == nil {
				defer func() { err = cmp.Or(err, lock.Unlock()) }()
			} else if outcome = classify(failure); outcome != "timeout" && outcome != "deadlock" {
				return failure
			}
			mu.Lock()
			outcomes[outcome]++
			holder := holders[name]
			if failure == nil && holder == nil {
				holders[name] = session
				defer func() { mu.Lock(); delete(holders, name); mu.Unlock() }()
			}
			mu.Unlock()
			if failure == nil && holder != nil && holder != session {
				return errors.New("two sessions hold " + name)
			}
		}
		return nil
	}
	return outcomes, parallel(6, func(int) error {
		session, err := client.NewSession(ctx, kvd.TTL(time.Hour))
		for i := 0; err == nil && i < c.Count; i++ {
			err = round(session)
		}
		return err
	})
}

func classify(err error) string {
	for kind, name := range map[error]string{
		kvd.ErrLockBusy: "busy", kvd.ErrLockLost: "lost", kvd.ErrUnknownOutcome: "unknown",
		kvd.ErrReplyLost: "applied", context.DeadlineExceeded: "timeout",
		kvd.ErrDeadlock: "deadlock", kvd.ErrNoLeader: "none",
	} {
		if errors.Is(err, kind) {
			return name
		}
	}
	return "rejected"
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	endpoints, user, pki := os.Args[1], os.Args[2], os.Args[3]
	config := clientv3.Config{Endpoints: strings.Split(endpoints, ","), Username: user,
		Password: user, Logger: zap.NewNop()}
	if os.Getenv("BLOCKING_DIAL") != "" {
		config.DialOptions = []grpc.DialOption{grpc.WithBlock()}
	}
	var err error
	if pki != "" {
		config.TLS, err = transport.TLSInfo{TrustedCAFile: pki + "/ca.crt",
			CertFile: pki + "/root.crt", KeyFile: pki + "/root.key"}.ClientConfig()
		must(err)
	}
	etcd, err := clientv3.New(config)
	must(err)
	defer etcd.Close()
	client := kvd.New(etcd)
	defer client.Close()

	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		c := command{TTL: defaultTTL, Timeout: 60}
		if err := in.Decode(&c); err == io.EOF {
			return
		} else {
			must(err)
		}
		if result, err := run(client, c); err != nil {
			must(out.Encode(map[string]string{"error": classify(err), "text": err.Error()}))
		} else {
			must(out.Encode(map[string]any{"result": result}))
		}
	}
}
