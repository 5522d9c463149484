package kvd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
)

// holdID is unique within a lock's lease, because each lock has a lease of its own.
const holdID = "go"

type lockOptions struct {
	shared    bool
	semaphore bool
	slots     int
	limited   bool
	wait      time.Duration
	ttl       time.Duration
	owner     string
}

// LockOption configures Lock and TryLock.
type LockOption func(*lockOptions)

// Shared acquires a read lock, which excludes only exclusive holders.
func Shared() LockOption { return func(o *lockOptions) { o.shared = true } }

// Slots acquires one of the n slots of a semaphore. All clients must use the same n.
func Slots(n int) LockOption { return func(o *lockOptions) { o.semaphore, o.slots = true, n } }

// Wait makes Lock return ErrLockBusy if the lock is not granted within d.
func Wait(d time.Duration) LockOption { return func(o *lockOptions) { o.limited, o.wait = true, d } }

// TTL sets the time after which the lock becomes free if this process dies. It is rounded up to
// whole seconds, and the default is 30 seconds.
func TTL(d time.Duration) LockOption { return func(o *lockOptions) { o.ttl = d } }

// Owner sets the name that "kvctl lock show" prints. The default is $USER.
func Owner(name string) LockOption { return func(o *lockOptions) { o.owner = name } }

// TryLock is like Lock, but returns ErrLockBusy instead of waiting for another holder.
func (c *Client) TryLock(ctx context.Context, name string, opts ...LockOption) (*Lock, error) {
	return c.Lock(ctx, name, append(opts[:len(opts):len(opts)], Wait(0))...)
}

// Lock waits for a lock, which is exclusive by default. ctx limits the wait, but not the time for
// which the lock is held. The position in the queue survives the failure of a member. Locks are
// not reentrant: a second call waits for the first lock like any other client.
func (c *Client) Lock(ctx context.Context, name string, opts ...LockOption) (*Lock, error) {
	o := lockOptions{ttl: 30 * time.Second, owner: cmp.Or(os.Getenv("USER"), "?")}
	for _, opt := range opts {
		opt(&o)
	}
	req, err := o.request(name)
	if err != nil {
		return nil, err
	}
	var waitUntil time.Time
	if o.limited {
		waitUntil = time.Now().Add(o.wait)
	}
	l, err := c.newLock(ctx, name, o.ttl)
	if err != nil {
		return nil, err
	}
	req.Lease = l.lease
	res, err := l.await(ctx, req, waitUntil)
	if err != nil {
		l.cancel(err)
		l.close()
		return nil, err
	}
	l.token = res.Token
	l.KV = clientv3.NewKVFromKVClient(newKV(c, l), c.etcd)
	go l.watch(res.Key, res.Header.Revision)
	return l, nil
}

func (o lockOptions) request(name string) (acquireRequest, error) {
	host, _ := os.Hostname() // only for display
	req := acquireRequest{Name: []byte(name), Hold: holdID,
		Owner: &lockOwner{o.owner, host, int64(os.Getpid())}}
	switch {
	case o.ttl <= 0:
		return req, errors.New("kvd: the TTL of a lock must be positive")
	case o.semaphore && (o.shared || o.slots < 1 || o.slots > math.MaxInt32):
		return req, errors.New("kvd: Slots must be at least 1, and cannot be combined with Shared")
	case o.semaphore:
		req.Mode, req.Slots = modeSlots, uint32(o.slots)
	case o.shared:
		req.Mode = modeShared
	}
	return req, nil
}

// acquireCall is an Acquire call on one member.
type acquireCall struct {
	link *link
	done chan struct{} // closed when res and err are set
	res  acquireResponse
	err  error
}

// await returns the grant. When the client moves to another member, the request is repeated there.
// The earlier call stays open until the lock is closed, because a kvd 0.3.0 member that is only slow
// would release the hold when it sees a cancellation.
func (l *Lock) await(ctx context.Context, req acquireRequest, until time.Time) (*acquireResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.held, cancel)()

	var res acquireResponse
	calls := map[*member]*acquireCall{}
	err := l.client.retry(ctx, laneWaits, anyPatience, func(a *attempt) error {
		call := calls[a.member]
		if call == nil || !l.client.stillWaits(call) {
			call = l.ask(a, req, until)
			calls[a.member] = call
		}
		select {
		case <-call.done:
			res = call.res
			return call.err
		case <-a.ended.Done():
			return failure{kindElsewhere, "the member is not responding"}
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	code := statusOf(err).Code()
	switch {
	case l.held.Err() != nil:
		return nil, context.Cause(l.held)
	case code == codes.Aborted && !until.IsZero() && time.Now().After(until):
		return nil, fmt.Errorf("%w: %q", ErrLockBusy, l.name) // the wait expired on another member
	case code == codes.Aborted || code == codes.NotFound:
		return nil, l.lost(statusOf(err).Message())
	case err != nil:
		return nil, rpctypes.Error(err)
	case res.Acquired:
		return &res, nil
	case res.Holder != nil && res.Holder.Owner != nil:
		return nil, fmt.Errorf("%w: %q is held by %q on %q", ErrLockBusy, l.name,
			res.Holder.Owner.Owner, res.Holder.Owner.Host)
	}
	return nil, fmt.Errorf("%w: %q is held by another client", ErrLockBusy, l.name)
}

func (c *Client) stillWaits(call *acquireCall) bool {
	select {
	case <-call.done: // a new call gets the current answer
		return false
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		return !call.link.retired
	}
}

func (l *Lock) ask(a *attempt, req acquireRequest, until time.Time) *acquireCall {
	req.WaitMs = -1
	if !until.IsZero() {
		req.WaitMs = int64(math.Ceil(max(time.Until(until), 0).Seconds() * 1000))
	}
	call := &acquireCall{link: a.link, done: make(chan struct{})}
	a.keepsLink = true
	go func() {
		defer l.client.release(call.link)
		defer close(call.done)
		call.err = call.link.invoke(l.calls, "/kvd.v1.Lock/Acquire", &req, &call.res)
	}()
	return call
}
