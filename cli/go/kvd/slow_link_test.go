package kvd

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const largeBytes = 8 << 20

// slowMember has the key "large". Its link delivers about 400 kB a second, from a queue that takes
// whatever flow control lets the member send.
type slowMember struct {
	pb.UnimplementedKVServer
	net.Listener
	delivered atomic.Int64
}

func (m *slowMember) Range(_ context.Context, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	if string(req.Key) != "large" {
		return &pb.RangeResponse{}, nil
	}
	return &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Value: make([]byte, largeBytes)}}}, nil
}

func (m *slowMember) Accept() (net.Conn, error) {
	client, err := m.Listener.Accept()
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	const packetBytes = 4096
	queue := make(chan []byte, 2*largeBytes/packetBytes)
	go func() {
		_, _ = io.Copy(far, client)
		_ = far.Close()
	}()
	go func() {
		defer close(queue)
		for {
			packet := make([]byte, packetBytes)
			n, err := far.Read(packet)
			if err != nil {
				return
			}
			queue <- packet[:n]
		}
	}()
	go func() {
		defer client.Close()
		for packet := range queue {
			time.Sleep(time.Duration(len(packet)) * 10 * time.Millisecond / packetBytes)
			if _, err := client.Write(packet); err != nil {
				return
			}
			m.delivered.Add(int64(len(packet)))
		}
	}()
	return near, nil
}

// On an etcd client, the renewals of a lock are such small calls.
func TestASmallCallOvertakesALargeResponseOnASlowLink(t *testing.T) {
	for name, connect := range map[string]func(*testing.T) clientv3.KV{
		"Connect": func(t *testing.T) clientv3.KV { return mustConnect(t) },
		"EtcdConfig": func(t *testing.T) clientv3.KV {
			config, err := EtcdConfig("")
			check(t, err)
			etcd, err := clientv3.New(config)
			check(t, err)
			t.Cleanup(func() { _ = etcd.Close() })
			return etcd
		},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			check(t, err)
			member, server := &slowMember{Listener: listener}, grpc.NewServer()
			pb.RegisterKVServer(server, member)
			go server.Serve(member)
			t.Cleanup(server.Stop)
			storeContext(t, newContextsFile(t), fields{"endpoints": "http://" + listener.Addr().String()})
			client, ctx := connect(t), limited(t)

			go client.Get(ctx, "large")
			eventually(t, "the large response begins", func() bool { return member.delivered.Load() > 50_000 })
			before := member.delivered.Load()
			_, err = client.Get(ctx, "small")
			check(t, err)
			if ahead := member.delivered.Load() - before; ahead > 512<<10 {
				t.Errorf("the small call waited for %d bytes", ahead)
			}
		})
	}
}
