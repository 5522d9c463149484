package kvd

// Renewals that arrive together share one write to the Raft log. So when one lease is due, those
// that are past half of their interval are renewed early, and from then on are due together.

import (
	"container/list"
	"context"
	"sync"
	"time"
)

const maxGroup = 64 // renewals that become due together

// resting holds the leases that wait for their next renewal, in the order of their last one.
type resting struct {
	mu     sync.Mutex
	leases list.List // of *rest
}

type rest struct {
	earliest time.Time
	wake     chan struct{} // closed when another lease takes this one along
}

// wait returns true when the lease should be renewed, at the latest one interval after sent, and
// false if ctx ends first.
func (r *resting) wait(ctx context.Context, sent time.Time, interval time.Duration) bool {
	own := &rest{earliest: sent.Add(interval / 2), wake: make(chan struct{})}
	timer := time.NewTimer(time.Until(sent.Add(interval)))
	defer timer.Stop()
	r.mu.Lock()
	element := r.leases.PushBack(own)
	r.mu.Unlock()
	select {
	case <-timer.C:
	case <-own.wake:
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-own.wake:
	default:
		r.leases.Remove(element)
		if ctx.Err() == nil {
			r.wakeGroup()
		}
	}
	return ctx.Err() == nil
}

func (r *resting) wakeGroup() {
	now, group := time.Now(), 1
	for next := r.leases.Front(); next != nil && group < maxGroup; {
		element := next
		next = next.Next()
		if other := element.Value.(*rest); !now.Before(other.earliest) {
			r.leases.Remove(element)
			close(other.wake)
			group++
		}
	}
}
