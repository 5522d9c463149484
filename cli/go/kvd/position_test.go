package kvd

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

func TestWaiterLearnsItsPositionLocallyAndThenFollowsIt(t *testing.T) {
	type read struct{ serializable, positionKnown bool }
	for _, lagging := range []bool{false, true} {
		var h *hold
		reads := make(chan read, 100)
		answer := func(ctx context.Context, method string, req, res any, conn *grpc.ClientConn,
			next grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			r, ok := req.(*pb.RangeRequest)
			if !ok || string(r.Key) != "jobs/1" {
				return next(ctx, method, req, res, conn, opts...)
			}
			reads <- read{r.Serializable, h.seen.Load() != nil}
			record, err := proto.Marshal(protoadapt.MessageV2Of(&lockRecord{Holds: []string{h.req.Hold}}))
			if !lagging || !r.Serializable {
				res.(*pb.RangeResponse).Kvs = []*mvccpb.KeyValue{{Lease: 1, CreateRevision: 5, Value: record}}
			}
			return err
		}
		c := New(dialWith(t, startFake(t), grpc.WithChainUnaryInterceptor(answer)))
		defer c.Close()
		s, err := c.NewSession(limited(t))
		check(t, err)
		h = s.newHold(limited(t), "jobs", lockOptions{})

		go h.followPosition(limited(t))
		eventually(t, "the waiter has read its key twice", func() bool { return len(reads) >= 2 })

		if first, second := <-reads, <-reads; first != (read{true, false}) || second != (read{false, !lagging}) {
			t.Errorf("lagging member: %v; reads: %+v, %+v", lagging, first, second)
		}
	}
}

func dialWith(t *testing.T, m *fakeMember, options ...grpc.DialOption) *clientv3.Client {
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{m.url()}, DialOptions: options})
	check(t, err)
	t.Cleanup(func() { _ = etcd.Close() })
	return etcd
}
