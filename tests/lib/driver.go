// Runs commands through the Go package, one JSON object per line (see drivers.py).
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

type command struct {
	Op, Key, Value, Lock, Owner string
	Shared                      bool
	Count                       int
	Slots                       *int
	Wait                        *float64
	TTL, Timeout                float64
}

var locks = map[string]*kvd.Lock{}

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }

func acquire(ctx context.Context, client *kvd.Client, c command) (*kvd.Lock, error) {
	opts := []kvd.LockOption{kvd.Owner(c.Owner), kvd.TTL(seconds(c.TTL))}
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
	panic("unknown command " + c.Op)
}

func classify(err error) string {
	for kind, name := range map[error]string{
		kvd.ErrLockBusy: "busy", kvd.ErrLockLost: "lost", kvd.ErrUnknownOutcome: "unknown",
		kvd.ErrReplyLost: "applied", context.DeadlineExceeded: "timeout",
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
		c := command{TTL: 30, Timeout: 60}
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
