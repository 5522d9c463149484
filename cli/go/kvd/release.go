package kvd

// Removes a hold whose lease lives on. A member that was paused or cut off can apply an Acquire long
// after the Release, and that hold would block the lock for the life of the session. So the Release
// is repeated at every change of the session's keys in the queue, as long as a call is unanswered.

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
)

func (h *hold) release(a *attempt) (existed bool, err error) {
	var res releaseResponse
	err = a.invoke(a.ctx, "/kvd.v1.Lock/Release", &releaseRequest{h.req.Name, h.req.Lease, h.req.Hold}, &res)
	return res.Released, err
}

func (h *hold) state() (open, inDoubt, mayHold bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.open > 0, h.inDoubt, h.mayHold
}

// withdraw continues in the background if the hold is not gone soon.
func (h *hold) withdraw(released bool) {
	open, inDoubt, mayHold := h.state()
	if !open && !inDoubt && (!mayHold || released && !h.moved) {
		return
	}
	pending, settled := context.WithCancel(h.lock.session.held)
	go h.keepReleasing(settled)
	if !released {
		sleep(pending, cleanupLimit)
	}
}

// keepReleasing calls settled when a Release has followed the end of the last call.
func (h *hold) keepReleasing(settled func()) {
	defer settled()
	s := h.lock.session
	var changes *subscription
	for s.held.Err() == nil {
		open, inDoubt, _ := h.state()
		err := s.client.queue(s.held, s.client.releases, s.patience(), func(a *attempt) error {
			_, err := h.release(a)
			return err
		})
		if h.lock.token == 0 && (statusOf(err).Code() == codes.InvalidArgument || unsupported(err)) {
			return // the Acquire was rejected for the same reason
		}
		if err != nil {
			sleep(s.held, time.Second)
			continue
		}
		if !open {
			if settled(); !inDoubt {
				return
			}
		}
		if changes == nil {
			changes = s.client.subscribe(prefixSpan(h.lock.ownKey()))
			defer changes.close()
		}
		select {
		case <-changes.changed:
		case <-h.ended:
		case <-s.held.Done():
		}
	}
}
