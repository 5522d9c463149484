package kvd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	maxMargin    = 2 * time.Second // by which a loss is reported before the lease can expire
	cleanupLimit = 2 * time.Second // for which a caller waits for the revocation of a lease
	watchPause   = 100 * time.Millisecond
)

// Lock is a held lock. Its KV methods Put, Delete, Txn and Do are fenced: the cluster applies them
// only while the lock is held, and they return ErrLockLost otherwise.
type Lock struct {
	clientv3.KV

	client *Client
	name   string
	lease  int64
	ttl    time.Duration
	token  int64

	held     context.Context
	cancel   context.CancelCauseFunc
	calls    context.Context // of the Acquire calls
	endCalls context.CancelFunc

	unlock    sync.Once
	unlockErr error
}

// Context is canceled when the lock can no longer be relied on, and by Unlock. After a loss,
// context.Cause returns an ErrLockLost with the reason. It has the values of the context that was
// passed to Lock, but not its deadline.
func (l *Lock) Context() context.Context { return l.held }

// Token returns the fencing token. Send it to external resources, which must reject smaller ones.
func (l *Lock) Token() int64 { return l.token }

// Lease returns the lock's lease. Keys that are attached to it are deleted by Unlock.
func (l *Lock) Lease() clientv3.LeaseID { return clientv3.LeaseID(l.lease) }

// Unlock releases the lock, and must also be called after a loss. It returns ErrLockLost if the
// lock was lost before. After another error the lock remains held until its lease expires. Further
// calls return the same result.
func (l *Lock) Unlock() error {
	l.unlock.Do(func() {
		defer l.close()
		l.cancel(nil)
		if l.unlockErr = context.Cause(l.held); !errors.Is(l.unlockErr, ErrLockLost) {
			l.unlockErr = l.release()
		}
	})
	return l.unlockErr
}

// upkeep retries a call often enough to reach several members within the TTL.
func (l *Lock) upkeep(ctx context.Context, operation func(*attempt) error) error {
	return l.client.retry(ctx, laneUpkeep, l.ttl/6, operation)
}

func (l *Lock) release() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.held), l.ttl)
	defer cancel()
	var res releaseResponse
	attempts := 0
	err := l.upkeep(ctx, func(a *attempt) error {
		attempts++
		return a.invoke(a.ctx, "/kvd.v1.Lock/Release", &releaseRequest{[]byte(l.name), l.lease, holdID}, &res)
	})
	if err == nil && !res.Released && attempts == 1 { // else an earlier attempt may have released it
		return l.lost("it was no longer held at its release")
	}
	return rpctypes.Error(err)
}

// close revokes the lease, which undoes whatever an interrupted call left behind. It continues in
// the background if no member answers soon: until the lease ends, a waiter that gave up would block
// the queue.
func (l *Lock) close() {
	go func() {
		defer l.endCalls()
		ctx, cancel := context.WithTimeout(l.calls, l.ttl)
		defer cancel()
		_ = l.client.retry(ctx, laneUpkeep, cleanupLimit/2, func(a *attempt) error {
			return a.invoke(a.ctx, "/etcdserverpb.Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: l.lease},
				&pb.LeaseRevokeResponse{})
		})
	}()
	select {
	case <-l.calls.Done():
	case <-time.After(cleanupLimit):
	}
}

func (l *Lock) lost(reason string) error {
	return fmt.Errorf("%w: %q: %s", ErrLockLost, l.name, reason)
}

func (l *Lock) lose(reason string) { l.cancel(l.lost(reason)) }

// newLock grants the lock's lease and starts to renew it.
func (c *Client) newLock(ctx context.Context, name string, ttl time.Duration) (*Lock, error) {
	var res pb.LeaseGrantResponse
	var sent time.Time
	req := pb.LeaseGrantRequest{TTL: int64(math.Ceil(ttl.Seconds()))}
	err := c.retry(ctx, laneCalls, anyPatience, func(a *attempt) error {
		sent = a.began
		return a.invoke(a.ctx, "/etcdserverpb.Lease/LeaseGrant", &req, &res)
	})
	if err != nil {
		return nil, rpctypes.Error(err)
	}
	l := &Lock{client: c, name: name, lease: res.ID, ttl: time.Duration(res.TTL) * time.Second}
	l.held, l.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	l.calls, l.endCalls = context.WithCancel(context.WithoutCancel(ctx))
	go l.keepAlive(sent)
	return l, nil
}

// keepAlive renews the lease, which lasts for its TTL from when the last acknowledged request was
// sent.
func (l *Lock) keepAlive(sent time.Time) {
	for {
		select {
		case <-time.After(time.Until(sent.Add(l.ttl / 3))):
		case <-l.client.open.Done():
			l.lose("the client was closed")
			return
		case <-l.held.Done():
			return
		}
		var res pb.LeaseKeepAliveResponse
		ctx, cancel := context.WithDeadline(l.held, sent.Add(l.ttl-min(l.ttl/5, maxMargin)))
		err := l.upkeep(ctx, func(a *attempt) error {
			// A stream with one request and one response is a unary call on the wire.
			sent = a.began
			return a.invoke(a.ctx, "/etcdserverpb.Lease/LeaseKeepAlive",
				&pb.LeaseKeepAliveRequest{ID: l.lease}, &res)
		})
		cancel()
		if err != nil {
			l.lose("its lease could not be renewed: " + statusOf(err).Message())
			return
		}
		if res.TTL <= 0 {
			l.lose("its lease has expired or was revoked")
			return
		}
	}
}

// watch detects a forced release. It reads the key whenever the watch ends or reports anything,
// even a compaction.
func (l *Lock) watch(key []byte, revision int64) {
	for l.held.Err() == nil {
		var res pb.RangeResponse
		err := l.client.retry(l.held, laneWaits, anyPatience, func(a *attempt) error {
			return l.awaitChange(a, key, revision)
		})
		if err == nil {
			err = l.upkeep(l.held, func(a *attempt) error {
				return a.invoke(a.ctx, "/etcdserverpb.KV/Range", &pb.RangeRequest{Key: key}, &res)
			})
		}
		if err != nil {
			l.lose("its key could not be watched: " + statusOf(err).Message())
			return
		}
		if len(res.Kvs) == 0 || res.Kvs[0].CreateRevision != l.token || res.Kvs[0].Lease != l.lease {
			l.lose("it was released by another client, or its lease ended")
			return
		}
		revision = res.Header.Revision
		time.Sleep(watchPause)
	}
}

// awaitChange ignores the errors of the stream, because the read that follows reports or overcomes
// them.
func (l *Lock) awaitChange(a *attempt, key []byte, revision int64) error {
	if err := a.link.ready(a.ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(l.held))
	defer cancel()
	defer context.AfterFunc(a.ended, cancel)()
	stream, err := pb.NewWatchClient(a.link.conn).Watch(ctx)
	if err != nil {
		return nil
	}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: key, StartRevision: revision + 1}}})
	for err == nil {
		var res *pb.WatchResponse
		if res, err = stream.Recv(); err == nil && (res.Canceled || len(res.Events) > 0) {
			break
		}
	}
	return nil
}
