package kvd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Lock is a held lock. Its KV methods Put, Delete, Txn and Do are fenced: the cluster applies them
// only while the lock is held, and they return ErrLockLost otherwise.
type Lock struct {
	clientv3.KV

	client  *Client
	session *Session
	name    string
	key     string
	token   int64

	release func(*attempt) (existed bool, err error)
	cleanUp func(released bool) // leaves nothing of this lock in the cluster

	held   context.Context
	cancel context.CancelCauseFunc

	unlock    sync.Once
	unlockErr error
}

// Context is canceled when the lock can no longer be relied on, and by Unlock. After a loss,
// context.Cause returns an ErrLockLost with the reason. It has the values of the context that was
// passed to Lock, but not its deadline.
func (l *Lock) Context() context.Context { return l.held }

// Token returns the fencing token. Send it to external resources, which must reject smaller ones.
func (l *Lock) Token() int64 { return l.token }

// Key returns the key that represents the lock in the cluster.
func (l *Lock) Key() string { return l.key }

// Lease returns the lock's lease. Keys that are attached to it are deleted by Unlock, unless it is
// the lease of a Session.
func (l *Lock) Lease() clientv3.LeaseID { return l.session.Lease() }

// Unlock releases the lock, and must also be called after a loss. It returns ErrLockLost if the
// lock was lost before. After another error the lock remains held until its lease expires, or until
// its Session has released it in the background. Further calls return the same result.
func (l *Lock) Unlock() error {
	l.unlock.Do(func() {
		l.cancel(nil)
		if l.unlockErr = context.Cause(l.held); !errors.Is(l.unlockErr, ErrLockLost) {
			l.unlockErr = l.session.remove(l.lost("it was no longer held at its release"), l.release)
		}
		l.cleanUp(l.unlockErr == nil)
	})
	return l.unlockErr
}

// withValues is a context with the values of another, which must not be cancelable.
type withValues struct {
	context.Context
	values context.Context
}

func (c withValues) Value(key any) any {
	if value := c.values.Value(key); value != nil {
		return value
	}
	return c.Context.Value(key)
}

// newLock returns a lock that is not in the queue yet, and whose cleanup ends the session.
func (s *Session) newLock(ctx context.Context, name string) *Lock {
	l := &Lock{client: s.client, session: s, name: name, cleanUp: func(bool) { s.abandon() }}
	l.held, l.cancel = context.WithCancelCause(withValues{s.held, context.WithoutCancel(ctx)})
	l.KV = l.fenced()
	return l
}

func (l *Lock) fenced() clientv3.KV {
	return clientv3.NewKVFromKVClient(newKV(l.client, l), l.client.etcd)
}

// ownKey begins every key that the session can have in the lock's queue.
func (l *Lock) ownKey() string { return fmt.Sprintf("%s/%x", l.name, uint64(l.session.lease)) }

// join runs a wait for the lock, which also ends with the session, and undoes it if it fails.
func (l *Lock) join(ctx context.Context, wait func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.held, cancel)()
	err := wait(ctx)
	if l.held.Err() != nil {
		err = context.Cause(l.held)
	}
	if err != nil {
		l.cancel(err)
		l.cleanUp(false)
	}
	return err
}

func (l *Lock) lost(reason string) error { return lostError(strconv.Quote(l.name), reason) }

// lose also stops renewing a lease of the lock's own, which then expires even without Unlock.
func (l *Lock) lose(reason string) {
	l.cancel(l.lost(reason))
	if l.session.lock != "" {
		l.session.cancel(l.lost(reason))
	}
}

// monitor detects a forced release. A lock that is held only briefly needs no watch.
func (l *Lock) monitor() {
	if !sleep(l.held, watchPause) {
		return
	}
	changes := l.client.subscribe(span{key: l.key})
	defer changes.close()
	for changes.await(l.held) {
		var res pb.RangeResponse
		err := l.client.queue(l.held, l.client.checks, l.session.patience(), func(a *attempt) error {
			return a.invoke(a.ctx, "/etcdserverpb.KV/Range", &pb.RangeRequest{Key: []byte(l.key)}, &res)
		})
		switch {
		case err != nil:
			l.lose("its key could not be watched: " + statusOf(err).Message())
		case len(res.Kvs) == 0 || res.Kvs[0].CreateRevision != l.token || res.Kvs[0].Lease != l.session.lease:
			l.lose("it was released by another client, or its lease ended")
		}
	}
}
