package kvd

import (
	"context"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const holders = 24

// readOnAllLanes makes one call for each holder, and returns their number of failures.
func readOnAllLanes(ctx context.Context, c *Client, patience time.Duration) int {
	failed := make(chan error, holders)
	var all sync.WaitGroup
	for i := range holders {
		all.Go(func() {
			if err := c.retry(ctx, byUrgency[i%len(byUrgency)], patience, func(a *attempt) error {
				return a.invoke(a.ctx, rangeMethod, &pb.RangeRequest{}, &pb.RangeResponse{})
			}); err != nil {
				failed <- err
			}
		})
	}
	all.Wait()
	return len(failed)
}

func turns(c *Client) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members.turns
}

func TestAFailoverToASlowMemberKeepsItsOneHandshake(t *testing.T) {
	first, slow := startFake(t), startFake(t)
	c := connectTo(t, first, slow)
	if failed := readOnAllLanes(limited(t), c, anyPatience); failed > 0 {
		t.Fatalf("%d calls failed before the failover", failed)
	}
	slow.handshakes.Lock()
	resume := sync.OnceFunc(slow.handshakes.Unlock)
	defer resume()
	before, began := slow.accepted.Load(), time.Now()
	first.server.Stop()

	impatient, giveUp := context.WithCancel(limited(t))
	var calls sync.WaitGroup
	calls.Go(func() { readOnAllLanes(impatient, c, 5*time.Millisecond) })
	eventually(t, "the calls have left the slow member often", func() bool { return turns(c) > 12 })
	giveUp()
	calls.Wait()
	attempts := 1 + int32(time.Since(began)/maxHandshake)
	if n := slow.accepted.Load() - before; n > attempts {
		t.Errorf("%d handshakes were begun before one had ended", n)
	}

	resume()
	if failed := readOnAllLanes(limited(t), c, anyPatience); failed > 0 {
		t.Errorf("%d calls failed after the failover", failed)
	}
	lanes := int32(len(byUrgency)) * (1 + int32(time.Since(began)/defaultPatience))
	if n := slow.accepted.Load() - before; n > attempts+lanes {
		t.Errorf("the failover took %d connections", n)
	}
}

// A member's last refusal can arrive after its first answer, and then ends the connections once.
func TestAnElectionCostsAtMostTwoConnectionsPerLaneAndMember(t *testing.T) {
	members := []*fakeMember{startFake(t), startFake(t), startFake(t)}
	for _, m := range members {
		m.refusals.Store(2 * holders)
	}
	began := time.Now()
	if failed := readOnAllLanes(limited(t), connectTo(t, members...), anyPatience); failed > 0 {
		t.Errorf("%d calls failed", failed)
	}
	for _, m := range members {
		if n := int(m.accepted.Load()); n > len(byUrgency)*(2+int(time.Since(began)/defaultPatience)) {
			t.Errorf("%d connections to one member", n)
		}
	}
}

func TestAnEndpointThatClosesItsConnectionsIsDialedLessOftenAndLogged(t *testing.T) {
	closing := listenAndClose(t)
	awaitLog, c, began := captureLogs(t), connectTo(t, closing), time.Now()
	ctx, cancel := context.WithCancel(limited(t))
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	calls.Go(func() { readOnAllLanes(ctx, c, anyPatience) })

	eventually(t, "it was dialed five times", func() bool { return closing.accepted.Load() >= 5 })
	if least := (firstRedial + 2*firstRedial + 4*firstRedial + maxRedial) / 2; time.Since(began) < least {
		t.Errorf("five attempts took %v, less than %v", time.Since(began), least)
	}
	c.mu.Lock()
	c.outage.began = c.outage.began.Add(-longOutage)
	c.mu.Unlock()
	awaitLog(`level=WARN msg="kvd: no member is available; retrying" reason="cannot connect`)
}

// The second address of a name is dialed after half of the longest attempt.
func TestASilentEndpointGetsBothShortAndLongAttempts(t *testing.T) {
	for _, least := range []time.Duration{minHandshake, maxHandshake} {
		var took time.Duration
		counts := map[time.Duration]int{}
		for range 8 {
			took = attemptLimit(took, least)
			counts[took]++
		}
		if counts[least] < 2 || counts[longHandshake] < 2 {
			t.Errorf("the limits from %v on are %v", least, counts)
		}
	}
}
