package kvd

import (
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
)

const deniedLease = 13

type heldRenewal struct {
	lease  int64
	stream pb.Lease_LeaseKeepAliveServer
}

func (h heldRenewal) answer() error {
	return h.stream.Send(&pb.LeaseKeepAliveResponse{ID: h.lease, TTL: 6})
}

func (m *fakeMember) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	for {
		req, err := stream.Recv()
		if err != nil {
			return nil
		}
		sent, _ := metadata.FromIncomingContext(stream.Context())
		m.renewal.Store(&sent)
		if held := m.renewals.Load(); held != nil {
			*held <- heldRenewal{req.ID, stream}
		} else if req.ID == deniedLease {
			time.Sleep(100 * time.Millisecond) // others line up after it
			return rpctypes.ErrGRPCPermissionDenied
		} else if err := (heldRenewal{req.ID, stream}).answer(); err != nil {
			return err
		}
	}
}

// holdRenewals returns a function that waits for the next renewal on any of the members.
func holdRenewals(t *testing.T, members ...*fakeMember) func() heldRenewal {
	held := make(chan heldRenewal, 100000)
	for _, m := range members {
		m.renewals.Store(&held)
	}
	return func() (next heldRenewal) {
		eventually(t, "a renewal arrives", func() bool { return len(held) > 0 })
		return <-held
	}
}

// renewNow renews a lease that is not due yet, and delivers the result.
func renewNow(t *testing.T, c *Client, lease int64, ttl time.Duration) (*renewer, <-chan error) {
	s, err := c.NewSession(limited(t), TTL(ttl))
	check(t, err)
	s.lease = lease
	r, result, ctx := &renewer{session: s, confirmed: time.Now()}, make(chan error, 1), limited(t)
	go func() { result <- r.renew(ctx) }()
	return r, result
}

func TestTheAnswerToARepeatedRenewalCountsAfterThatToTheFirst(t *testing.T) {
	a, b := startFake(t), startFake(t)
	next := holdRenewals(t, a, b)
	r, result := renewNow(t, connectTo(t, a, b), 1, time.Hour)
	first := next()
	firstArrived := time.Now()
	repeated := next()
	repeatArrived := time.Now()

	check(t, first.answer())
	check(t, <-result)
	if r.lastConfirmed().After(firstArrived) {
		t.Error("the first renewal counts from a time after it was sent")
	}
	check(t, repeated.answer())
	eventually(t, "the second answer counts", func() bool { return r.lastConfirmed().After(firstArrived) })
	if r.lastConfirmed().After(repeatArrived) {
		t.Error("the second renewal counts from a time after it was sent")
	}
	eventually(t, "the first connection is closed", func() bool { return first.stream.Context().Err() != nil })
}

func TestThousandsOfLeasesAreRenewedAtOnceAndShortOnesOnTheirOwnStream(t *testing.T) {
	const many = 1500
	member := startFake(t)
	next, c := holdRenewals(t, member), connectTo(t, member)
	for lease := range int64(many) {
		renewNow(t, c, 100+lease, time.Duration(1+lease%2)*time.Hour)
	}
	kinds := map[pb.Lease_LeaseKeepAliveServer]int64{}
	for leases := map[int64]bool{}; len(leases) < many; {
		one := next()
		if kind, known := kinds[one.stream]; known && kind != one.lease%2 {
			t.Fatal("a stream has short and long leases")
		}
		leases[one.lease], kinds[one.stream] = true, one.lease%2
	}
	if len(kinds) > many/10 { // a repetition has new streams
		t.Errorf("the leases use %d streams", len(kinds))
	}
}

func TestADeniedRenewalEndsOnlyItsOwnLease(t *testing.T) {
	c := connectTo(t, startFake(t))
	results := map[int64]<-chan error{}
	for lease := range int64(40) {
		_, results[lease] = renewNow(t, c, lease, time.Hour)
	}
	for lease, result := range results {
		err := <-result
		if denied := err != nil && strings.Contains(err.Error(), "permission denied"); lease != deniedLease {
			check(t, err)
		} else if !denied {
			t.Errorf("the denied lease has the result %v", err)
		}
	}
}

func TestTheTTLsOfAClassDifferByLessThanAnEighth(t *testing.T) {
	for ttl := time.Second; ttl < 24*time.Hour; ttl += time.Second {
		if class := classOf(ttl); class > ttl || ttl-class >= class/8 || ttl < 16*time.Second && class != ttl {
			t.Fatalf("%v has the class %v", ttl, class)
		}
	}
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
