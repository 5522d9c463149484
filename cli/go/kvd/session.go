package kvd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/bits"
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
	lock    string // the quoted name of its only lock; empty if it came from NewSession
	cluster uint64 // that granted the lease
	owner   string
	lease   int64
	ttl     time.Duration
	holds   atomic.Uint64 // the last hold ID

	held     context.Context
	cancel   context.CancelCauseFunc
	calls    context.Context // of the Acquire calls
	endCalls context.CancelFunc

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
// ErrLockLost with the reason.
func (s *Session) Context() context.Context { return s.held }

// Done is short for Context().Done().
func (s *Session) Done() <-chan struct{} { return s.held.Done() }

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
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.held), s.ttl)
	defer cancel()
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
// the queue.
func (s *Session) abandon() {
	s.cancel(nil)
	go func() {
		defer s.endCalls()
		ctx, cancel := context.WithTimeout(s.calls, s.ttl)
		defer cancel()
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
	var sent time.Time
	req := pb.LeaseGrantRequest{TTL: int64(math.Ceil(o.ttl.Seconds()))}
	err := c.queue(ctx, c.grants, anyPatience, func(a *attempt) error {
		sent = a.began
		return a.invoke(a.ctx, "/etcdserverpb.Lease/LeaseGrant", &req, &res)
	})
	if err != nil {
		return nil, rpctypes.Error(err)
	}
	s := &Session{client: c, lock: lock, cluster: clusterOf(&res), owner: o.owner, lease: res.ID,
		ttl: time.Duration(res.TTL) * time.Second}
	s.held, s.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	s.calls, s.endCalls = context.WithCancel(context.WithoutCancel(ctx))
	go func() { s.cancel(s.lost(s.keepAlive(sent).Error())) }()
	return s, nil
}

// keepAlive renews the lease, which lasts for its TTL from when the last acknowledged request was
// sent. It returns the reason for stopping.
func (s *Session) keepAlive(sent time.Time) error {
	renewals := s.client.renewals[bits.Len64(uint64(s.ttl/time.Second))%len(s.client.renewals)]
	for {
		select {
		case <-time.After(time.Until(sent.Add(s.ttl / 3))):
		case <-s.client.open.Done():
			return errors.New("the client was closed")
		case <-s.held.Done():
			return s.held.Err()
		}
		var res pb.LeaseKeepAliveResponse
		ctx, cancel := context.WithDeadline(s.held, sent.Add(s.ttl-min(s.ttl/5, maxMargin)))
		err := s.client.queue(ctx, renewals, s.patience(), func(a *attempt) error {
			// A stream with one request and one response is a unary call on the wire.
			sent = a.began
			return a.invoke(a.ctx, "/etcdserverpb.Lease/LeaseKeepAlive",
				&pb.LeaseKeepAliveRequest{ID: s.lease}, &res)
		})
		cancel()
		if err != nil {
			return errors.New("its lease could not be renewed: " + statusOf(err).Message())
		}
		if res.TTL <= 0 {
			return errors.New("its lease has expired or was revoked")
		}
		if s.lock == "" && clusterOf(&res) != s.cluster { // the backup may have holds that were released
			return errors.New("the cluster was restored")
		}
	}
}
