package kvd

// An Acquire that is repeated, by the client after a failover or by a member after an election, would
// put a waiter back that an operator has removed meanwhile. So a waiter follows its own key.

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

const removedReason = "it was removed from the queue by another client"

// shortWait is how long a waiter that knows its position does without a watch.
const shortWait = time.Second

var errRemoved = failure{kindResult, removedReason}

// position is the key under which a hold was seen in the queue.
type position struct {
	token   int64
	sinceMs int64 // by the leader's clock
	cluster uint64
}

type invoker func(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error

// followPosition runs until the wait ends. Once the position is known, a repeated call and a grant
// both check for a removal, and the watch only reports it sooner. A serializable read suffices to
// learn the position, but not to conclude that the hold is gone.
func (h *hold) followPosition(ctx context.Context) {
	l := h.lock
	if !sleep(ctx, watchPause) {
		return
	}
	if found, _, _ := h.findPosition(ctx, l.ask, true); found != nil {
		h.seen.CompareAndSwap(nil, found)
		if !sleep(ctx, shortWait) {
			return
		}
	}
	l.followNow(ctx, prefixSpan(l.ownKey()), func(ctx context.Context) {
		if removed, _ := h.wasRemoved(ctx, l.ask); removed {
			l.lose(removedReason)
		}
	})
}

// wasRemoved requires the record of a forced release, because a restore or a proxy that cancels the
// call removes a hold too, and that hold should queue again. The cluster keeps only the last record of
// a lock, so any that is newer than a vanished position counts.
func (h *hold) wasRemoved(ctx context.Context, invoke invoker) (bool, error) {
	seen := h.seen.Load()
	found, cluster, err := h.findPosition(ctx, invoke, false)
	if err != nil {
		return false, err
	}
	if found != nil && (seen == nil || seen.token == found.token) {
		h.seen.CompareAndSwap(nil, found)
		return false, nil
	}
	var res inspectResponse
	if err := invoke(ctx, inspectMethod, &inspectRequest{h.req.Name}, &res); err != nil || h.expired() {
		return false, err // a wait that has expired has left the queue itself
	}
	if f := res.LastForced; f != nil && (seen != nil && seen.cluster == cluster && f.AtMs >= seen.sinceMs ||
		f.Hold != nil && f.Hold.Lease == h.req.Lease && slices.Contains(f.Hold.Holds, h.req.Hold)) {
		return true, nil
	}
	h.seen.CompareAndSwap(seen, found)
	return false, nil
}

// findPosition returns nil if the hold is not in the queue.
func (h *hold) findPosition(ctx context.Context, invoke invoker, serializable bool) (_ *position, cluster uint64, err error) {
	var res pb.RangeResponse
	keys := prefixSpan(h.lock.ownKey())
	req := &pb.RangeRequest{Key: []byte(keys.key), RangeEnd: []byte(keys.end), Serializable: serializable}
	if err := invoke(ctx, rangeMethod, req, &res); err != nil {
		return nil, 0, err
	}
	cluster = clusterOf(&res)
	for _, kv := range res.Kvs {
		var record lockRecord
		if kv.Lease == h.req.Lease && proto.Unmarshal(kv.Value, protoadapt.MessageV2Of(&record)) == nil &&
			slices.Contains(record.Holds, h.req.Hold) {
			return &position{kv.CreateRevision, record.SinceMs, cluster}, cluster, nil
		}
	}
	return nil, cluster, nil
}
