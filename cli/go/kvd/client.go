// Package kvd adds kvd's locks, fenced writes and exactly-once writes to an etcd client.
//
//	client := kvd.New(etcdClient)
//	defer client.Close()
//	lock, err := client.Lock(ctx, "deploy")
//	if err != nil {
//		return err
//	}
//	defer lock.Unlock()
//	_, err = lock.Put(lock.Context(), "app/version", "42") // ErrLockLost if it was lost
package kvd

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// Test for these errors with errors.Is. After any other error, a write was not applied.
var (
	// ErrUnknownOutcome means that a write may have been applied, or may still be applied.
	ErrUnknownOutcome = errors.New("kvd: the outcome of the write is unknown")
	// ErrReplyLost means that a write was applied, but its response was too large to deliver.
	ErrReplyLost = errors.New("kvd: the write was applied, but its response is not available")
	// ErrLockBusy means that another client held the lock for the whole wait.
	ErrLockBusy = errors.New("kvd: the lock is busy")
	// ErrLockLost means that a lock, or the position in its queue, was lost.
	ErrLockLost = errors.New("kvd: the lock was lost")
	// ErrClosed means that the Client or its etcd client was closed.
	ErrClosed = errors.New("kvd: the client is closed")
)

// Client is safe for concurrent use. Its KV methods fail over between members and retry until
// their context ends, and each write is applied at most once.
type Client struct {
	clientv3.KV

	etcd   *clientv3.Client
	open   context.Context
	cancel context.CancelFunc

	mu      sync.Mutex
	members map[string]*member
	current *turn  // nil before the first call and after a failure
	last    string // the endpoint of the latest turn
}

// member is the connection to one endpoint.
type member struct {
	endpoint string
	conn     *grpc.ClientConn

	mu        sync.Mutex
	requestID string // empty if the member does not support request IDs
	fetched   time.Time
}

// turn is the period in which all calls go to one member. It ends when a call finds the member
// unusable, which tells the calls that wait without a timeout to ask the next member.
type turn struct {
	*member
	ended context.Context
	end   context.CancelFunc
}

// New returns a client with the endpoints, TLS settings and user of an etcd client, which remains
// usable for watches and all other calls. Keys are not prefixed by a namespace wrapper of that
// client; wrap the KV of the new one instead.
func New(etcd *clientv3.Client) *Client {
	c := &Client{etcd: etcd, members: map[string]*member{}}
	c.open, c.cancel = context.WithCancel(etcd.Ctx())
	c.KV = clientv3.NewKVFromKVClient(newKV(c, nil), etcd)
	return c
}

// Close ends all calls, but does not close the etcd client. Locks that were not unlocked are lost,
// and expire with their leases.
func (c *Client) Close() error {
	c.cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	var errs []error
	for _, m := range c.members {
		errs = append(errs, m.conn.Close())
	}
	clear(c.members)
	return errors.Join(errs...)
}

// pick returns the current turn, or begins one with the next endpoint.
func (c *Client) pick() (*turn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open.Err() != nil {
		return nil, ErrClosed
	}
	if c.current != nil {
		return c.current, nil
	}
	endpoints := c.etcd.Endpoints()
	if len(endpoints) == 0 {
		return nil, clientv3.ErrNoAvailableEndpoints
	}
	endpoints = withoutDuplicates(endpoints)
	c.last = endpoints[(slices.Index(endpoints, c.last)+1)%len(endpoints)]
	m := c.members[c.last]
	if m == nil {
		conn, err := c.etcd.Dial(c.last)
		if err != nil {
			return nil, err
		}
		m = &member{endpoint: c.last, conn: conn}
		c.members[c.last] = m
	}
	m.conn.ResetConnectBackoff()
	c.current = &turn{member: m}
	c.current.ended, c.current.end = context.WithCancel(context.Background())
	return c.current, nil
}

// leave ends a turn, unless another call has ended it already.
func (c *Client) leave(t *turn) {
	t.forgetRequestID()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == t {
		c.current = nil
		t.end()
	}
}

func withoutDuplicates(all []string) []string {
	var unique []string
	for _, one := range all {
		if !slices.Contains(unique, one) {
			unique = append(unique, one)
		}
	}
	return unique
}
