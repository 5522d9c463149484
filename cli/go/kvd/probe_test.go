package kvd

import (
	"testing"
	"time"
)

func TestAnIdleHolderListsTheMembersNoMoreOftenThanItRenews(t *testing.T) {
	start := time.Now()
	probes, listings, last := newIdleProbes(start, 0), 0, time.Duration(0)
	const interval, length = 10 * time.Second / 3, 10 * time.Minute
	for at := probePause; at <= length; at += probePause {
		if probes.due(start.Add(at), uint64(at/interval), true) != nil {
			listings, last = listings+1, at
		}
		if at-last > interval+probePause || start.Add(at).Sub(probes.linearizable) > idlePause+interval+probePause {
			t.Fatal("no probe at", at)
		}
	}
	if listings > int(length/interval) {
		t.Error(listings, "listings")
	}
	if probes.due(start.Add(length), probes.renewals, false) == nil {
		t.Error("a waiter was not probed")
	}
}
