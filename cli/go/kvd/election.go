package kvd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Election is an exclusive lock whose holder publishes a value. It shares its queue with
// "kvctl elect" and etcd's concurrency package, and is safe for concurrent use.
type Election struct {
	client *Client
	name   string
}

// Leader describes the leader of an election. The zero value means that there is none.
type Leader struct {
	Key   string
	Value string
	Token int64 // its fencing token
}

// Leadership is the result of a successful campaign. Its writes are fenced like those of any lock.
type Leadership struct{ *Lock }

// Election returns the election with this name, whose keys are stored under name + "/".
func (c *Client) Election(name string) *Election { return &Election{c, name} }

// Campaign waits until this candidate leads, and publishes the value. It accepts the options TTL
// and Wait. ctx limits the wait, but not the leadership. Each campaign has a lease of its own, and
// keeps its position in the queue when a member fails.
func (e *Election) Campaign(ctx context.Context, value string, opts ...LockOption) (*Leadership, error) {
	o, err := parseOptions("Campaign", opts, optionTTL|optionWait)
	if err != nil {
		return nil, err
	}
	if _, err := e.read(ctx); err != nil { // rejects a bad name, and a server that ignores fences
		return nil, err
	}
	s, err := e.client.newSession(ctx, strconv.Quote(e.name), o)
	if err != nil {
		return nil, err
	}
	l := &Leadership{s.newLock(ctx, e.name)}
	l.key, l.release = l.ownKey(), l.leave
	err = l.join(ctx, func(ctx context.Context) error {
		if err := l.enter(ctx, value); err != nil {
			return err
		}
		go l.follow(ctx, span{key: l.key}, func(ctx context.Context) { _, _ = l.checkKey(ctx) })
		return e.awaitLeadership(ctx, l, o.waitUntil)
	})
	if err != nil {
		return nil, err
	}
	go l.monitor()
	return l, nil
}

// Leader returns the current leader, or ErrNoLeader.
func (e *Election) Leader(ctx context.Context) (Leader, error) {
	leader, err := e.read(ctx)
	if err == nil && leader.Token == 0 {
		err = fmt.Errorf("%w: %q", ErrNoLeader, e.name)
	}
	return leader, err
}

// Observe yields the current leader and then each change of the leader or its value, with the zero
// Leader while there is none. It may skip a state that lasts only briefly, and yields nothing while
// the cluster is unreachable. It ends only with an error, such as that of ctx.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		last, err := e.read(ctx)
		if !yield(last, err) || err != nil {
			return
		}
		changes := e.client.subscribe(prefixSpan(e.name+"/"), nil)
		defer changes.close()
		for changes.await(ctx) {
			leader, err := e.read(ctx)
			if (leader != last || err != nil) && !yield(leader, err) || err != nil {
				return
			}
			last = leader
		}
		yield(Leader{}, fmt.Errorf("kvd: %w", ctx.Err()))
	}
}

// Proclaim replaces the published value. It returns ErrLockLost if the leadership has ended.
func (l *Leadership) Proclaim(ctx context.Context, value string) error {
	res, err := l.fenced().Put(ctx, l.key, value, clientv3.WithLease(l.Lease()))
	for err == nil {
		last := l.proclaimed.Load()
		if last != nil && last.revision > res.Header.Revision ||
			l.proclaimed.CompareAndSwap(last, &proclamation{value, res.Header.Revision}) {
			break
		}
	}
	return err
}

// Resign lets the next candidate lead. It is the same as Unlock, so call it after a loss too.
func (l *Leadership) Resign() error { return l.Unlock() }

func (e *Election) read(ctx context.Context) (Leader, error) {
	if e.name == "" {
		return Leader{}, errors.New("kvd: an election needs a name")
	}
	queue, err := e.client.inspect(ctx, e.name)
	if len(queue) == 0 || !queue[0].Granted {
		return Leader{}, err
	}
	return Leader{string(queue[0].Key), string(queue[0].Value), queue[0].Token}, nil
}

// awaitLeadership reads at least once, and once more when the wait ends.
func (e *Election) awaitLeadership(ctx context.Context, l *Leadership, until time.Time) error {
	waiting := ctx
	if !until.IsZero() {
		var cancel context.CancelFunc
		waiting, cancel = context.WithDeadline(ctx, until)
		defer cancel()
	}
	var changes *subscription
	for {
		late := waiting.Err() != nil
		l.history = e.client.history()
		leader, err := e.read(ctx)
		switch {
		case err != nil || leader.Key == l.key && leader.Token == l.token:
			return err
		case late:
			return fmt.Errorf("%w: the leader of %q is %q", ErrLockBusy, e.name, leader.Value)
		case changes == nil:
			changes = e.client.subscribe(prefixSpan(e.name+"/"), e.mayShortenQueue)
			defer changes.close()
		}
		changes.await(waiting)
	}
}

// mayShortenQueue is false for a new candidate and a new value.
func (e *Election) mayShortenQueue(event *mvccpb.Event) bool {
	return event.Type == mvccpb.DELETE ||
		string(event.Kv.Key) != lockKey(e.name, event.Kv.Lease)
}

// enter creates the candidate's key. The transaction is safe to repeat even without request IDs.
func (l *Leadership) enter(ctx context.Context, value string) error {
	keys := l.client.newKV(nil)
	for {
		res, err := keys.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(l.key), "=", 0)).
			Then(clientv3.OpPut(l.key, value, clientv3.WithLease(l.Lease()))).
			Else(clientv3.OpGet(l.key, clientv3.WithKeysOnly())).Commit()
		switch {
		case wasInterrupted(err):
			if !sleep(ctx, watchPause) {
				return fmt.Errorf("kvd: %w", ctx.Err()) // revoking the lease undoes the write
			}
			continue
		case errors.Is(err, rpctypes.ErrLeaseNotFound):
			return l.lost("its lease has expired or was revoked")
		case err != nil:
			return lockError(l.name, err)
		case res.Succeeded:
			l.token = res.Header.Revision
		default:
			l.token = res.Responses[0].GetResponseRange().Kvs[0].CreateRevision
		}
		return nil
	}
}

// leave deletes the candidate's key. No later campaign can have the same key.
func (l *Leadership) leave(a *attempt) (existed bool, err error) {
	var res pb.DeleteRangeResponse
	err = a.invoke(a.ctx, "/etcdserverpb.KV/DeleteRange", &pb.DeleteRangeRequest{Key: []byte(l.key)}, &res)
	return res.Deleted > 0, err
}
