package kvd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
)

const (
	maxMargin    = 2 * time.Second // by which a loss is reported before the lease can expire
	cleanupLimit = 2 * time.Second // for which a caller waits for a cleanup
)

// Session is a lease that is renewed until Close, and can hold any number of locks. The cluster
// treats it as one owner, so its locks are reentrant and deadlocks are detected. It is safe for
// concurrent use, but goroutines that share a session do not exclude each other.
type Session struct {
	client  *Client
	lock    string // the quoted name of its only lock or key; empty if it came from NewSession
	cluster uint64 // that granted the lease
	owner   string
	lease   int64
	ttl     time.Duration
	holds   atomic.Uint64 // the last hold ID

	validUntil atomic.Int64 // by uptime
	public     *checked     // held, for the application

	held     context.Context
	cancel   context.CancelCauseFunc
	calls    context.Context // of the Acquire calls
	endCalls context.CancelFunc

	mu    sync.Mutex
	stale map[string][]string // the holds to sweep, by the name of the lock

	close    sync.Once
	closeErr error
}

// NewSession grants a lease. It accepts the options TTL and Owner. ctx limits this call, but not
// the life of the session.
func (c *Client) NewSession(ctx context.Context, opts ...LockOption) (*Session, error) {
	o, err := parseOptions("NewSession", opts, optionTTL|optionOwner)
	if err != nil {
		return nil, err
	}
	return c.newSession(ctx, "", o)
}

// Context is canceled when the session is lost or closed. context.Cause then returns an
// ErrLockLost with the reason. Its methods Err and Done call Check.
func (s *Session) Context() context.Context { return s.public }

// Done is short for Context().Done().
func (s *Session) Done() <-chan struct{} { return s.public.Done() }

// Lease returns the session's lease. Keys that are attached to it are deleted by Close.
func (s *Session) Lease() clientv3.LeaseID { return clientv3.LeaseID(s.lease) }

// Close revokes the lease, which releases all locks of the session, and must also be called after
// a loss. It returns ErrLockLost if the session was lost before. After another error the locks
// remain held until the lease expires. Further calls return the same result.
func (s *Session) Close() error {
	s.close.Do(func() {
		closed := s.lost("the session was closed")
		s.cancel(closed)
		if cause := context.Cause(s.held); cause != closed {
			s.closeErr = cause
			s.abandon()
			return
		}
		defer s.endCalls()
		s.closeErr = s.remove(s.lost("its lease had ended before Close"), s.revoke)
	})
	return s.closeErr
}

func (s *Session) lost(reason string) error { return lostError(cmp.Or(s.lock, "the session"), reason) }

func lostError(subject, reason string) error {
	return fmt.Errorf("%w: %s: %s", ErrLockLost, subject, reason)
}

// patience lets a call reach several members within the TTL.
func (s *Session) patience() time.Duration { return s.ttl / 6 }

// remove repeats a call that removes something, and returns absent if it was not there.
func (s *Session) remove(absent error, call func(*attempt) (existed bool, err error)) error {
	ctx, done := s.client.cleanup(context.WithoutCancel(s.held), s.ttl)
	defer done()
	existed, attempts := false, 0
	err := s.client.queue(ctx, s.client.releases, s.patience(), func(a *attempt) (err error) {
		attempts++
		existed, err = call(a)
		return err
	})
	if err == nil && !existed && attempts == 1 { // else an earlier attempt may have removed it
		return absent
	}
	return rpctypes.Error(err)
}

func (s *Session) revoke(a *attempt) (existed bool, err error) {
	err = a.invoke(a.ctx, "/etcdserverpb.Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: s.lease},
		&pb.LeaseRevokeResponse{})
	if statusOf(err).Code() == codes.NotFound {
		return false, nil
	}
	return true, err
}

// abandon revokes the lease, which undoes whatever an interrupted call left behind. It continues in
// the background if no member answers soon: until the lease ends, a waiter that gave up would block
// the queue, and a lease does not expire while the cluster has no quorum.
func (s *Session) abandon() {
	s.cancel(nil)
	ctx, done := s.client.cleanup(s.calls, anyPatience)
	go func() {
		defer done()
		defer s.endCalls()
		_ = s.client.queue(ctx, s.client.releases, cleanupLimit/2, func(a *attempt) error {
			_, err := s.revoke(a)
			return err
		})
	}()
	sleep(s.calls, cleanupLimit)
}

// newSession grants the lease and starts to renew it.
func (c *Client) newSession(ctx context.Context, lock string, o lockOptions) (*Session, error) {
	var res pb.LeaseGrantResponse
	var sent instant
	req := pb.LeaseGrantRequest{TTL: int64(math.Ceil(o.ttl.Seconds()))}
	err := c.queue(ctx, c.grants, anyPatience, func(a *attempt) error {
		sent = instantNow()
		return a.invoke(a.ctx, "/etcdserverpb.Lease/LeaseGrant", &req, &res)
	})
	if err != nil {
		return nil, rpctypes.Error(err)
	}
	s := &Session{client: c, lock: lock, cluster: clusterOf(&res), owner: o.owner, lease: res.ID,
		ttl: time.Duration(res.TTL) * time.Second}
	s.held, s.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	s.calls, s.endCalls = context.WithCancel(context.WithoutCancel(ctx))
	s.public = &checked{s.held, s.Check}
	s.extend(sent)
	go s.keepAlive(sent)
	return s, nil
}
