// Package kvd provides kvd's locks, sessions, elections, registrations, watches, live views, fenced
// writes and exactly-once writes. It logs failovers, outages and losses to slog.Default.
//
//	client, err := kvd.Connect("") // after kvctl login; or kvd.New(etcdClient)
//	if err != nil {
//		return err
//	}
//	defer client.Close()
//	lock, err := client.Lock(ctx, "/locks/app/deploy")
//	if err != nil {
//		return err
//	}
//	defer lock.Unlock()
//	_, err = lock.Put(lock.Context(), "/app/version", "42") // ErrLockLost if it was lost
package kvd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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
	// ErrCompacted means that changes that a watch needs are no longer available.
	ErrCompacted = errors.New("kvd: the changes are no longer available")
	// ErrRestored means that the cluster was restored or rolled back. It is also an ErrCompacted.
	ErrRestored = fmt.Errorf("%w, because the cluster was restored", ErrCompacted)
	// ErrClosed means that the Client or its etcd client was closed.
	ErrClosed = errors.New("kvd: the client is closed")
)

// Client is safe for concurrent use. Its KV methods fail over between members and retry until
// their context ends, and each write is applied at most once.
type Client struct {
	clientv3.KV

	source source
	etcd   *clientv3.Client // for its call options; nil after Connect
	plain  pb.KVClient      // for Compact, and for methods that later etcd versions add
	open   context.Context
	cancel context.CancelFunc

	grants, tries, checks, releases gate
	renewals                        renewalStreams
	lastLogin                       atomic.Pointer[issuedToken]
	acquiring                       atomic.Int32              // calls of Lock in progress
	keyRefused                      atomic.Pointer[time.Time] // when it first was, since a call was served
	resting                         resting
	watches                         watches
	cursors                         atomic.Int32 // open streams of Watch and View
	retries                         atomic.Int32 // calls of retry in progress

	mu       sync.Mutex
	members  members
	current  *turn   // nil before the first call and after a failure
	outage   *outage // nil unless the client has left a member and no other has answered yet
	upkeep   upkeep
	cleanups int           // in progress; see delayClose
	drained  chan struct{} // closed when the client is closed and has no cleanups
}

// New returns a client with the endpoints, TLS settings and user of an etcd client, which remains
// usable for all other calls. Keys are not prefixed by a namespace wrapper of that
// client; wrap the KV of the new one instead.
func New(etcd *clientv3.Client) *Client {
	c := newClient(etcd.Ctx(), etcdSource{etcd, cloneClient(etcd)})
	c.etcd, c.plain = etcd, pb.NewKVClient(etcd.ActiveConnection())
	c.KV = c.newKV(nil)
	return c
}

// newClient returns a client without its KV methods, which is closed when ctx ends.
func newClient(ctx context.Context, from source) *Client {
	c := &Client{source: from, members: members{all: map[string]*member{}}, drained: make(chan struct{})}
	c.grants, c.tries = newGate(laneCalls, gateWidth), newGate(laneCalls, gateWidth)
	c.checks, c.releases = newGate(laneUpkeep, gateWidth), newGate(laneUpkeep, gateWidth)
	c.renewals.open = map[streamKey]*renewalStream{}
	c.watches = watches{bySpan: map[span]*watch{}, byID: map[int64]*watch{}, wake: make(chan struct{}, 1)}
	c.open, c.cancel = context.WithCancel(ctx)
	context.AfterFunc(c.open, func() { c.delayClose()() })
	return c
}
