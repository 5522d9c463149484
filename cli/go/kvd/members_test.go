package kvd

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A lease survives only two timeouts, so a silent member must not be tried twice in one failover.
func TestFailoverTriesEveryDiscoveredMemberBeforeAnyTwice(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	configured := []string{"http://gone:2379"}
	ms := members{all: map[string]*member{}}
	current := ms.next(configured)
	for range 1000 {
		var listed pb.MemberListResponse
		for _, id := range random.Perm(6)[:3+random.IntN(3)] {
			listed.Members = append(listed.Members,
				&pb.Member{ID: uint64(id + 1), ClientURLs: []string{fmt.Sprintf("http://m%d:2379", id)}})
		}
		ms.learn(configured, current, false, &listed)
		ms.prune(configured)
		tried := map[string]bool{current.endpoint: true}
		for range random.IntN(2*len(listed.Members) - 1) {
			current = ms.next(configured)
			if current.endpoint != configured[0] && tried[current.endpoint] &&
				slices.ContainsFunc(ms.discovered, func(one string) bool { return !tried[one] }) {
				t.Fatalf("%s again after %v, of %v", current.endpoint, tried, ms.discovered)
			}
			tried[current.endpoint] = true
		}
	}
}

func TestAdvertisedMembersPrecedeAnEndpointThatMayBeStale(t *testing.T) {
	listed := &pb.MemberListResponse{Members: []*pb.Member{
		{ID: 1, ClientURLs: []string{"http://m1:1"}}, {ID: 2, ClientURLs: []string{"http://m2:1"}}}}
	for source, want := range map[string][]string{
		"m1:1":    {"http://m2:1", "m1:1", "stale:1"},
		"proxy:1": {"stale:1", "http://m1:1", "proxy:1"},
	} {
		configured := []string{source, "stale:1"}
		ms := members{all: map[string]*member{}}
		ms.learn(configured, ms.next(configured), false, listed)
		var got []string
		for range want {
			got = append(got, ms.next(configured).endpoint)
		}
		if !slices.Equal(got, want) {
			t.Errorf("after %s: got %v, want %v", source, got, want)
		}
	}
}
