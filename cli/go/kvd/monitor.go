package kvd

// Detects that a lock was taken away while its lease lives: by a forced release, or by a restore that
// has made the holder a waiter again.

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// proclamation is the last value that a leader has published.
type proclamation struct {
	value    string
	revision int64
}

// follow calls check whenever the keys may have changed. A lock that is held only briefly needs no watch.
func (l *Lock) follow(ctx context.Context, keys span, check func(context.Context)) {
	if sleep(ctx, watchPause) {
		l.followNow(ctx, keys, check)
	}
}

func (l *Lock) followNow(ctx context.Context, keys span, check func(context.Context)) {
	l.client.subscribe(keys, nil).each(ctx, check)
}

// monitor runs while the lock is held. The key alone does not show that a hold is granted, but the
// fence costs a Raft entry. So it is checked only in a new history, or if the key cannot be read.
func (l *Lock) monitor() {
	if !sleep(l.held, watchPause) {
		return
	}
	changes := l.client.subscribe(span{key: l.key}, nil)
	changes.relax()
	changes.each(l.held, func(ctx context.Context) {
		kv, err := l.checkKey(ctx) // this read may be the first to notice a restore
		if history := l.client.history(); err != nil || kv != nil && history != l.history {
			l.checkFence(ctx)
			l.history = history
		}
		if last := l.proclaimed.Load(); kv != nil && last != nil && kv.ModRevision < last.revision {
			go l.proclaimAgain(last)
		}
	})
}

func (l *Lock) ask(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	return l.client.queue(ctx, l.client.checks, l.session.patience(), func(a *attempt) error {
		return a.invoke(a.ctx, method, req, res, opts...)
	})
}

// checkKey returns nil if it has found the lock lost.
func (l *Lock) checkKey(ctx context.Context) (*mvccpb.KeyValue, error) {
	var res pb.RangeResponse
	if err := l.ask(ctx, rangeMethod, &pb.RangeRequest{Key: []byte(l.key)}, &res); err != nil {
		return nil, err
	}
	if len(res.Kvs) == 0 || res.Kvs[0].CreateRevision != l.token || res.Kvs[0].Lease != l.session.lease {
		l.lose("it was released by another client, or its lease ended")
		return nil, nil
	}
	return res.Kvs[0], nil
}

func (l *Lock) checkFence(ctx context.Context) {
	err := l.ask(ctx, txnMethod, &pb.TxnRequest{}, &pb.TxnResponse{},
		grpc.PerRPCCredentials(headers{"kvd-fence": l.fence()}))
	waits := false
	if isReadOnly(err) { // such a cluster rejects every fence, but keeps its locks
		var res inspectResponse
		if err = l.ask(ctx, inspectMethod, &inspectRequest{[]byte(l.name)}, &res); err != nil {
			return
		}
		waits = slices.ContainsFunc(res.Line, func(h *lockHold) bool {
			return !h.Granted && (h.Token == l.token || h.Token < l.token && !h.Closed)
		})
	}
	if waits || err != nil && classify(err) == kindFenced {
		l.lose("it is no longer held with its token")
	} else if err != nil {
		l.lose("it can no longer be verified: " + statusOf(err).Message())
	}
}

// proclaimAgain repairs a value that a restore has taken back, unless a newer one was written.
func (l *Lock) proclaimAgain(last *proclamation) {
	for l.proclaimed.Load() == last {
		res, err := l.fenced().Txn(l.held).If(clientv3.Compare(clientv3.ModRevision(l.key), "<", last.revision)).
			Then(clientv3.OpPut(l.key, last.value, clientv3.WithLease(l.Lease()))).Commit()
		if err == nil && res.Succeeded {
			l.proclaimed.CompareAndSwap(last, &proclamation{last.value, res.Header.Revision})
		}
		if err == nil || !sleep(l.held, pollPause) {
			return
		}
	}
}
