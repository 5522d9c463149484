package kvd

// Removes a hold whose lease lives on. A member that was paused or cut off can apply an Acquire long
// after the Release, and that hold would block the lock for the life of the session. So after an
// unanswered call, the session's keys in the queue are read at each change, and such a hold is released.

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

const releaseMethod = "/kvd.v1.Lock/Release"

func (h *hold) release(a *attempt) (existed bool, err error) {
	var res releaseResponse
	err = a.invoke(a.ctx, releaseMethod, &releaseRequest{h.req.Name, h.req.Lease, h.req.Hold}, &res)
	return res.Released, err
}

func (h *hold) state() (open, inDoubt, mayHold bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.open > 0, h.inDoubt, h.mayHold
}

// withdraw continues in the background if the hold is not gone soon.
func (h *hold) withdraw(released bool) {
	s := h.lock.session
	open, inDoubt, mayHold := h.state()
	if !open && !inDoubt && (!mayHold || released && !h.moved) {
		return
	}
	if s.held.Err() != nil && s.client.open.Err() == nil {
		return // its lease is being revoked, or expires soon
	}
	ctx, cancel := outlast(s.calls, s.held)
	done := s.client.delayClose()
	go func() {
		defer done()
		defer cancel()
		h.keepReleasing(ctx, released)
	}()
	if !released {
		sleep(ctx, cleanupLimit)
	}
}

// keepReleasing returns when the hold was absent after the end of the last call.
func (h *hold) keepReleasing(ctx context.Context, released bool) {
	s := h.lock.session
	for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, pollPause) {
		open, inDoubt, _ := h.state()
		var err error
		if released {
			err = h.lock.releaseAny(ctx, []string{h.req.Hold})
		} else {
			err = h.lock.releaseHold(ctx, h.req.Hold)
		}
		if h.lock.token == 0 && (statusOf(err).Code() == codes.InvalidArgument || unsupported(err) && !inDoubt && !open) {
			return // the Acquire was rejected for the same reason
		}
		if released = released || err == nil; err == nil && !open {
			if inDoubt && s.addStale(h.lock.name, h.req.Hold) {
				go h.lock.sweep()
			}
			return
		}
		select {
		case <-time.After(pause):
		case <-h.ended:
		case <-ctx.Done():
		}
	}
}

// addStale reports whether this is the first stale hold of the lock.
func (s *Session) addStale(name, hold string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stale == nil {
		s.stale = map[string][]string{}
	}
	s.stale[name] = append(s.stale[name], hold)
	return len(s.stale[name]) == 1
}

// sweep releases the stale holds of the lock whenever they appear, until the session ends.
func (l *Lock) sweep() {
	s := l.session
	changes := l.client.subscribe(prefixSpan(l.ownKey()), nil)
	defer changes.close()
	for changes.await(s.held) {
		s.mu.Lock()
		stale := s.stale[l.name]
		s.mu.Unlock()
		if l.releaseAny(s.held, stale) != nil && sleep(s.held, pollPause) {
			notify(changes.changed)
		}
	}
}

// releaseAny releases those of the holds that exist. Reading first saves their Raft entries.
func (l *Lock) releaseAny(ctx context.Context, holds []string) error {
	var res pb.RangeResponse
	keys := prefixSpan(l.ownKey())
	err := l.client.queue(ctx, l.client.releases, l.session.patience(), func(a *attempt) error {
		return a.invoke(a.ctx, rangeMethod, &pb.RangeRequest{Key: []byte(keys.key), RangeEnd: []byte(keys.end)}, &res)
	})
	var present []string
	for _, kv := range res.Kvs {
		var record lockRecord
		if proto.Unmarshal(kv.Value, protoadapt.MessageV2Of(&record)) == nil {
			present = append(present, record.Holds...)
		}
	}
	for _, hold := range holds {
		if err != nil || slices.Contains(present, hold) { // the user may lack the permission to read
			if err := l.releaseHold(ctx, hold); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *Lock) releaseHold(ctx context.Context, hold string) error {
	return l.client.queue(ctx, l.client.releases, l.session.patience(), func(a *attempt) error {
		return a.invoke(a.ctx, releaseMethod, &releaseRequest{[]byte(l.name), l.session.lease, hold}, &releaseResponse{})
	})
}
