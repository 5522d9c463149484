// A driver (drivers.py) for the tests of the Go package's stream. It uses the current context.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	channelz "google.golang.org/grpc/channelz/grpc_channelz_v1"
	"google.golang.org/grpc/channelz/service"
	"kvd.invalid/kvd.git/cli/go/kvd"
)

const patience = 2 * time.Minute

type command struct {
	Op, Key     string
	Count, Size int
	PauseMs     int
	TimeoutMs   int
}

// channels shows gRPC's own count of calls, which tells whether the package uses its stream.
type channels struct{ channelz.ChannelzServer }

func (c *channels) RegisterService(_ *grpc.ServiceDesc, server any) {
	c.ChannelzServer = server.(channelz.ChannelzServer)
}

// measure returns a function that counts the calls which open connections have begun since.
func (c *channels) measure() func() int64 {
	read := func() map[int64]int64 {
		res, err := c.GetTopChannels(context.Background(), &channelz.GetTopChannelsRequest{})
		if err != nil {
			log.Fatal(err)
		}
		calls := map[int64]int64{}
		for _, channel := range res.Channel {
			calls[channel.Ref.ChannelId] = channel.Data.CallsStarted
		}
		return calls
	}
	before := read()
	return func() (n int64) {
		for id, calls := range read() {
			n += calls - before[id]
		}
		return n
	}
}

type driver struct {
	channels
	client  *kvd.Client
	lock    *kvd.Lock
	writers sync.WaitGroup
	stop    atomic.Bool
	calls   atomic.Int64
	member  atomic.Uint64
	failure atomic.Pointer[error]
	written sync.Map
}

// write makes the nth write of a key that nobody else writes. A write that was applied twice,
// or was lost, shows in the version that the next one finds.
func (d *driver) write(key string, n int64, size int) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	value := fmt.Sprintf("%0*d", size, n)
	op := clientv3.OpPut(key, value, clientv3.WithPrevKV())
	var put *clientv3.PutResponse
	if n%2 == 0 {
		res, err := d.client.Txn(ctx).Then(op).Commit()
		if err != nil {
			return err
		}
		put = (*clientv3.PutResponse)(res.Responses[0].GetResponsePut())
	} else if res, err := d.client.Do(ctx, op); err == nil {
		put = res.Put()
		d.member.Store(put.Header.MemberId)
	} else {
		return err
	}
	if d.calls.Add(1); n > 1 && put.PrevKv.Version != n-1 {
		return fmt.Errorf("write %d of %s found version %d", n, key, put.PrevKv.Version)
	}
	if n%4 > 0 {
		return nil
	}
	got, err := d.client.Get(ctx, key)
	if d.calls.Add(1); err == nil && (got.Kvs[0].Version != n || string(got.Kvs[0].Value) != value) {
		return fmt.Errorf("a read after write %d of %s found version %d", n, key, got.Kvs[0].Version)
	}
	return err
}

// start runs writers, each of which pauses for c.PauseMs after a write.
func (d *driver) start(c command) {
	d.stop.Store(false)
	for i := range c.Count {
		d.writers.Go(func() {
			key := fmt.Sprint(c.Key, i)
			for n := int64(1); !d.stop.Load(); n++ {
				if err := d.write(key, n, c.Size); err != nil {
					d.failure.CompareAndSwap(nil, &err)
					return
				}
				d.written.Store(key, n)
				time.Sleep(time.Duration(c.PauseMs) * time.Millisecond)
			}
		})
	}
}

// progress returns when the writers have made so many more calls. It reports whether most
// used the stream.
func (d *driver) progress(n int64) (streamed bool, err error) {
	unary, before := d.measure(), d.calls.Load()
	for deadline := time.Now().Add(patience); d.calls.Load() < before+n; time.Sleep(time.Millisecond) {
		if failure := d.failure.Load(); failure != nil {
			return false, *failure
		}
		if time.Now().After(deadline) {
			return false, errors.New("the writers make no progress")
		}
	}
	return unary() < n/4, nil
}

func (d *driver) finish() (map[string]int64, error) {
	d.stop.Store(true)
	d.writers.Wait()
	if failure := d.failure.Load(); failure != nil {
		return nil, *failure
	}
	all := map[string]int64{}
	for key, n := range d.written.Range {
		all[key.(string)] = n.(int64)
	}
	return all, nil
}

// call returns the size of the value that it has read, or the text of an error.
func (d *driver) call(c command) string {
	limit := patience
	if c.TimeoutMs > 0 {
		limit = time.Duration(c.TimeoutMs) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	var err error
	switch c.Op {
	case "get":
		var res *clientv3.GetResponse
		if res, err = d.client.Get(ctx, c.Key); err == nil && len(res.Kvs) > 0 {
			return fmt.Sprint(strings.Count(string(res.Kvs[0].Value), "v"), " bytes")
		}
	case "put":
		_, err = d.client.Put(ctx, c.Key, strings.Repeat("v", c.Size))
	case "fenced-put":
		_, err = d.lock.Put(ctx, c.Key, "v")
	case "delete":
		_, err = d.client.Delete(ctx, c.Key)
	default:
		log.Fatal("unknown operation ", c.Op)
	}
	if err != nil {
		return err.Error()
	}
	return "ok"
}

// burst makes concurrent calls, and counts their outcomes.
func (d *driver) burst(c command) map[string]any {
	unary, results, outcomes := d.measure(), make(chan string), map[string]int{}
	for range c.Count {
		go func() { results <- d.call(c) }()
	}
	for range c.Count {
		outcomes[<-results]++
	}
	return map[string]any{"outcomes": outcomes, "unary": unary()}
}

func (d *driver) run(c command) (_ any, err error) {
	switch c.Op {
	case "start":
		d.start(c)
		return nil, nil
	case "progress":
		streamed, err := d.progress(int64(c.Count))
		return map[string]any{"streamed": streamed, "member": d.member.Load()}, err
	case "finish":
		return d.finish()
	case "lock":
		if d.lock, err = d.client.Lock(context.Background(), c.Key, kvd.TTL(patience)); err != nil {
			return nil, err
		}
		return d.lock.Token(), nil
	}
	return d.burst(c), nil
}

func main() {
	var d driver
	var err error
	service.RegisterChannelzServiceToServer(&d.channels)
	if d.client, err = kvd.Connect(""); err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var c command
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			log.Fatal(err)
		}
		result, err := d.run(c)
		answer := map[string]any{"result": result}
		if err != nil {
			answer = map[string]any{"error": "failed", "text": err.Error()}
		}
		if err := json.NewEncoder(os.Stdout).Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
}
