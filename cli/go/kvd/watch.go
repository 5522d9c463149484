package kvd

import (
	"context"
	"errors"
	"iter"
	"reflect"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Watch yields each change of a key after this call, in order and exactly once, through any failover.
// It accepts the options WithPrefix, WithRange, WithFromKey, WithRev, WithPrevKV, WithFilterPut and
// WithFilterDelete. The call waits for a member, and so does the iteration during an outage.
//
// The iteration ends only with an error: that of ctx, a rejection, ErrClosed, ErrCompacted or
// ErrRestored. It has one reader at a time, and another loop over it continues after the last event.
func (c *Client) Watch(ctx context.Context, key string, opts ...clientv3.OpOption) iter.Seq2[*clientv3.Event, error] {
	var now pb.RangeResponse
	request, err := watchRequest(clientv3.OpGet(key, opts...))
	if err == nil {
		err = rpctypes.Error(c.read(ctx, &pb.RangeRequest{Key: request.Key, CountOnly: true}, &now))
	}
	cu := c.newCursor(request, now.Header)
	var pending []*mvccpb.Event
	return func(yield func(*clientv3.Event, error) bool) {
		deliver := func(events []*mvccpb.Event) bool {
			for pending = events; len(pending) > 0; {
				event := pending[0]
				if pending = pending[1:]; !yield((*clientv3.Event)(event), nil) {
					return false
				}
			}
			return true
		}
		if err == nil && deliver(pending) {
			err = cu.follow(ctx, deliver)
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

func watchRequest(op clientv3.Op) (*pb.WatchCreateRequest, error) {
	has := func(option string) bool { // clientv3 has no accessors for these
		field := reflect.ValueOf(op).FieldByName(option)
		return field.IsValid() && !field.IsZero()
	}
	request := &pb.WatchCreateRequest{Key: op.KeyBytes(), RangeEnd: op.RangeBytes(), StartRevision: op.Rev(),
		PrevKv: has("prevKV")}
	if has("filterPut") {
		request.Filters = append(request.Filters, pb.WatchCreateRequest_NOPUT)
	}
	if has("filterDelete") {
		request.Filters = append(request.Filters, pb.WatchCreateRequest_NODELETE)
	}
	if op.Rev() < 0 {
		return request, errors.New("kvd: the revision of a watch must not be negative")
	}
	if op.Limit()|op.MinModRev()|op.MaxModRev()|op.MinCreateRev()|op.MaxCreateRev() != 0 || op.IsSerializable() ||
		op.IsKeysOnly() || op.IsCountOnly() || has("sort") || has("leaseID") {
		return request, errors.New("kvd: Watch accepts only options for the range, the revision, previous values and filters")
	}
	return request, nil
}
