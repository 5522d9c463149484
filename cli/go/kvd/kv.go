package kvd

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const (
	rangeMethod  = "/etcdserverpb.KV/Range"
	putMethod    = "/etcdserverpb.KV/Put"
	deleteMethod = "/etcdserverpb.KV/DeleteRange"
	txnMethod    = "/etcdserverpb.KV/Txn"
)

// kv is the gRPC client below a clientv3.KV.
type kv struct {
	pb.KVClient
	client *Client
	fence  *Lock // or nil
}

func (c *Client) newKV(fence *Lock) clientv3.KV {
	return clientv3.NewKVFromKVClient(&kv{c.plain, c, fence}, c.etcd)
}

func (k *kv) Range(ctx context.Context, req *pb.RangeRequest, opts ...grpc.CallOption) (*pb.RangeResponse, error) {
	res := new(pb.RangeResponse)
	return res, k.client.read(ctx, req, res, opts...)
}

func (k *kv) Put(ctx context.Context, req *pb.PutRequest, opts ...grpc.CallOption) (*pb.PutResponse, error) {
	res := new(pb.PutResponse)
	return res, k.write(ctx, putMethod, req, res, opts)
}

func (k *kv) DeleteRange(ctx context.Context, req *pb.DeleteRangeRequest, opts ...grpc.CallOption) (*pb.DeleteRangeResponse, error) {
	res := new(pb.DeleteRangeResponse)
	return res, k.write(ctx, deleteMethod, req, res, opts)
}

func (k *kv) Txn(ctx context.Context, req *pb.TxnRequest, opts ...grpc.CallOption) (*pb.TxnResponse, error) {
	res := new(pb.TxnResponse)
	return res, k.write(ctx, txnMethod, req, res, opts)
}

func (k *kv) write(ctx context.Context, method string, req, res any, opts []grpc.CallOption) error {
	if k.fence == nil {
		return k.client.write(ctx, method, "", req, res, opts)
	}
	err := k.client.write(ctx, method, k.fence.fence(), req, res, opts)
	if err == nil {
		return nil
	}
	if classify(err) == kindFenced {
		k.fence.lose("the cluster rejected its fencing token")
		return k.fence.lost("nothing was written")
	}
	// A caller that passed the lock's context learns why that context ended.
	if cause := context.Cause(ctx); errors.Is(err, context.Canceled) && errors.Is(cause, ErrLockLost) {
		return cause
	}
	return err
}
