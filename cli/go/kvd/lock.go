package kvd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"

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
	history uint64 // Client.history before the cluster last confirmed the grant

	proclaimed atomic.Pointer[proclamation] // nil unless a leader has replaced its value

	release func(*attempt) (existed bool, err error)
	cleanUp func(released bool) // leaves nothing of this lock in the cluster

	public *checked // held, for the application
	held   context.Context
	cancel context.CancelCauseFunc

	unlock    sync.Once
	unlockErr error
}

// Context is canceled when the lock can no longer be relied on, and by Unlock. After a loss,
// context.Cause returns an ErrLockLost with the reason. It has the values of the context that was
// passed to Lock, but not its deadline. Its methods Err and Done call Check.
func (l *Lock) Context() context.Context { return l.public }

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
	l.KV, l.public = l.fenced(), &checked{l.held, l.Check}
	return l
}

func (l *Lock) fenced() clientv3.KV { return l.client.newKV(l) }

// ownKey begins every key that the session can have in the lock's queue.
func (l *Lock) ownKey() string { return lockKey(l.name, int64(l.session.lease)) }

// join runs a wait for the lock, which also ends with the session, and undoes it if it fails.
func (l *Lock) join(ctx context.Context, wait func(context.Context) error) error {
	defer l.client.delayClose()()
	ctx, cancel := either(ctx, l.held)
	defer cancel()
	err := wait(ctx)
	if err == nil && l.client.open.Err() != nil {
		err = ErrClosed
	}
	if l.public.Err() != nil {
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
	if l.held.Err() == nil {
		logLater(slog.LevelWarn, "kvd: lock lost", "name", l.name, "reason", reason)
	}
	l.cancel(l.lost(reason))
	if l.session.lock != "" {
		l.session.cancel(l.lost(reason))
	}
}

// fence is the value of the kvd-fence header.
func (l *Lock) fence() string { return fmt.Sprintf("%s:%d", url.PathEscape(l.name), l.token) }
