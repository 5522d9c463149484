package kvd

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
)

func (m *fakeMember) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	if _, err := stream.Recv(); err != nil {
		return err
	}
	sent, _ := metadata.FromIncomingContext(stream.Context())
	m.renewal.Store(&sent)
	return stream.Send(&pb.LeaseKeepAliveResponse{ID: 1, TTL: 6})
}

func TestARenewalMayWaitToShareASync(t *testing.T) {
	member := startFake(t)
	_, err := connectTo(t, member).NewSession(limited(t), TTL(6*time.Second))
	check(t, err)
	eventually(t, "the lease is renewed", func() bool { return member.renewal.Load() != nil })
	if sent := *member.renewal.Load(); !slices.Equal(sent["kvd-background"], []string{"true"}) {
		t.Errorf("its metadata is %v", sent)
	}
}
