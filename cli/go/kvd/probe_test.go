package kvd

import (
	"testing"
	"time"
)

func TestOnlyAConnectionOnWhichNobodyWaitsIsProbedLessOften(t *testing.T) {
	c := newClient(t.Context(), nil)
	c.watches.running = true // no stream is opened
	l := &link{lane: laneWaits, users: 2}
	expect := func(want bool, when string) {
		if t.Helper(); c.onlyMonitors(l) != want {
			t.Error("wrong", when)
		}
	}
	c.subscribe(span{key: "held"}, nil).relax()
	expect(false, "for a connection without the watch stream")
	c.watches.link.Store(l)
	expect(true, "for a holder")
	observer := c.subscribe(span{key: "leader"}, nil)
	expect(false, "beside an observer")
	observer.close()
	expect(true, "after the observer has left")
	l.users++
	expect(false, "beside a waiter")
}

func TestAnIdleHolderLeavesASilentMemberWithinTheGuaranteedTime(t *testing.T) {
	const guaranteed, failover = 10 * time.Second, 2 * time.Second
	if idlePause+defaultPatience+failover > guaranteed || idlePause%probePause != 0 {
		t.Error("a probe follows the previous one after", idlePause)
	}
}
