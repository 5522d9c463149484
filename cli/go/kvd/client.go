// Package kvd adds kvd's locks, sessions, elections, fenced writes and exactly-once writes to an
// etcd client.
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
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Test for these errors with errors.Is. After any other error, a write was not applied.
var (
	// ErrUnknownOutcome means that a write may have been applied, or may still be applied.
	ErrUnknownOutcome = errors.New("kvd: the outcome of the write is unknown")
	// ErrReplyLost means that a write was applied, but its response was too large to deliver.
	ErrReplyLost = errors.New("kvd: the write was applied, but its response is not available")
	// ErrLockBusy means that another client held the lock for the whole wait.
	ErrLockBusy = errors.New("kvd: the lock is busy")
	// ErrLockLost means that a lock, a leadership, a session or a position in a queue was lost.
	ErrLockLost = errors.New("kvd: the lock was lost")
	// ErrDeadlock means that a session would wait for itself, directly or through other sessions.
	ErrDeadlock = errors.New("kvd: the wait would never end")
	// ErrNoLeader means that an election has no leader.
	ErrNoLeader = errors.New("kvd: the election has no leader")
	// ErrClosed means that the Client or its etcd client was closed.
	ErrClosed = errors.New("kvd: the client is closed")
)

// Client is safe for concurrent use. Its KV methods fail over between members and retry until
// their context ends, and each write is applied at most once.
type Client struct {
	clientv3.KV

	etcd   *clientv3.Client
	dialer clientv3.Client // a copy of etcd, which dial copies again
	open   context.Context
	cancel context.CancelFunc

	grants, tries, checks, releases gate
	renewals                        [64]gate     // by the bit length of the TTL: short leases cannot wait for long ones
	acquiring                       atomic.Int32 // calls of Lock in progress
	watches                         watches

	mu      sync.Mutex
	members members
	current *turn // nil before the first call and after a failure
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
	c := &Client{etcd: etcd, dialer: *etcd, members: members{all: map[string]*member{}}}
	c.grants, c.tries = newGate(laneCalls, gateWidth), newGate(laneCalls, gateWidth)
	c.checks, c.releases = newGate(laneUpkeep, gateWidth), newGate(laneUpkeep, gateWidth)
	for i := range c.renewals {
		c.renewals[i] = newGate(laneUpkeep, renewalsWidth)
	}
	c.watches = watches{bySpan: map[span]*watch{}, byID: map[int64]*watch{}, wake: make(chan struct{}, 1)}
	c.open, c.cancel = context.WithCancel(etcd.Ctx())
	c.KV = clientv3.NewKVFromKVClient(newKV(c, nil), etcd)
	return c
}

// Close ends all calls, but does not close the etcd client. Locks that were not unlocked are lost,
// and expire with their leases.
func (c *Client) Close() error {
	c.cancel()
	return nil
}

// pick returns the current turn, or begins one with the next member, and a connection to release
// later.
func (c *Client) pick(ln lane) (*turn, *link, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open.Err() != nil {
		return nil, nil, ErrClosed
	}
	if c.current == nil {
		configured := c.etcd.Endpoints()
		if len(configured) == 0 {
			return nil, nil, clientv3.ErrNoAvailableEndpoints
		}
		c.current = &turn{member: c.members.next(configured)}
		c.current.ended, c.current.end = context.WithCancel(context.Background())
	}
	return c.current, c.use(c.current.member, ln), nil
}

// leave ends a turn, unless another call has ended it already.
func (c *Client) leave(t *turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == t {
		c.current, t.greeted = nil, time.Time{}
		t.end()
	}
}
