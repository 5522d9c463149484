package kvd

// All locks, observers and registrations of a client share one watch stream. A subscriber is only told when to read:
// after its watch was created, and after each event. That read is linearizable, so nothing is missed
// without tracking revisions, even across a compaction or a restore.

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	watchPause = 100 * time.Millisecond // between the reads of a subscriber
	watchIdle  = 2 * time.Second        // after which an unused stream is closed
	pollPause  = time.Second            // between the reads while the cluster rejects a watch
)

type span struct{ key, end string }

func prefixSpan(prefix string) span { return span{prefix, clientv3.GetPrefixRangeEnd(prefix)} }

type watch struct {
	span
	id          int64
	subscribers map[*subscription]struct{} // empty: it is to be canceled
	sent        bool                       // on the current stream, like created
	created     bool
}

type watches struct {
	mu      sync.Mutex // also guards each watch
	bySpan  map[span]*watch
	byID    map[int64]*watch
	lastID  int64
	unsent  []*watch
	wake    chan struct{} // unsent has grown
	running bool

	link    atomic.Pointer[link] // of the stream; nil: there is none
	waiting atomic.Int32         // subscriptions, except those that only monitor a held lock
}

type subscription struct {
	all     *watches
	watch   *watch
	changed chan struct{}
	matters func(*mvccpb.Event) bool // nil: every event does
	last    time.Time                // when await last returned
	relaxed bool
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// notify wakes the subscribers that one of the events matters to, or all if there are none.
func (w *watch) notify(events ...*mvccpb.Event) {
	for s := range w.subscribers {
		if len(events) == 0 || s.matters == nil || slices.ContainsFunc(events, s.matters) {
			notify(s.changed)
		}
	}
}

func (c *Client) subscribe(keys span, matters func(*mvccpb.Event) bool) *subscription {
	ws := &c.watches
	ws.waiting.Add(1)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.bySpan[keys]
	if w == nil {
		ws.lastID++
		w = &watch{span: keys, id: ws.lastID, subscribers: map[*subscription]struct{}{}}
		ws.bySpan[keys], ws.byID[w.id] = w, w
		ws.unsent = append(ws.unsent, w)
		notify(ws.wake)
	}
	s := &subscription{all: ws, watch: w, matters: matters, changed: make(chan struct{}, 1)}
	w.subscribers[s] = struct{}{}
	if w.created {
		notify(s.changed)
	}
	if !ws.running {
		ws.running = true
		go c.keepWatching()
	}
	return s
}

// await returns true when it is time to read, and false when ctx has ended.
func (s *subscription) await(ctx context.Context) bool {
	sleep(ctx, time.Until(s.last.Add(watchPause)))
	select {
	case <-s.changed:
	case <-ctx.Done():
	}
	s.last = time.Now()
	return ctx.Err() == nil
}

// each calls check after every change, and closes the subscription when ctx ends.
func (s *subscription) each(ctx context.Context, check func(context.Context)) {
	defer s.close()
	for s.await(ctx) {
		check(ctx)
	}
}

// relax says that nobody waits for the changes, so that the stream needs fewer probes.
func (s *subscription) relax() {
	if !s.relaxed {
		s.relaxed = true
		s.all.waiting.Add(-1)
	}
}

func (s *subscription) close() {
	s.relax()
	ws, w := s.all, s.watch
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if delete(w.subscribers, s); len(w.subscribers) == 0 {
		delete(ws.bySpan, w.span)
		delete(ws.byID, w.id)
		ws.unsent = append(ws.unsent, w)
		notify(ws.wake)
	}
}

// keepWatching runs while there are subscribers. If the stream is rejected, they all read, which
// reports the error to those that it concerns.
func (c *Client) keepWatching() {
	ws := &c.watches
	for ws.isUsed() {
		if c.retry(context.Background(), laneWaits, anyPatience, ws.stream) != nil {
			ws.mu.Lock()
			for _, w := range ws.byID {
				w.notify()
			}
			ws.mu.Unlock()
			time.Sleep(pollPause)
		}
	}
}

func (ws *watches) isUsed() bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.running, ws.unsent = len(ws.byID) > 0, nil
	return ws.running
}

// stream creates all watches on one member. It returns nil when it has been unused for a while.
func (ws *watches) stream(a *attempt) error {
	ws.link.Store(a.link)
	defer ws.link.Store(nil)
	ws.mu.Lock()
	ws.unsent = slices.Collect(maps.Values(ws.byID))
	for _, w := range ws.unsent {
		w.sent, w.created = false, false
	}
	ws.mu.Unlock()
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(a.ended))
	defer cancel()
	stream, err := pb.NewWatchClient(a.link.conn).Watch(ctx, anySize)
	if err == nil {
		idle := make(chan bool)
		go func() {
			unused := ws.send(ctx, stream)
			cancel()
			idle <- unused
		}()
		err = ws.receive(stream)
		cancel()
		if <-idle {
			return nil
		}
	}
	if a.ended.Err() != nil {
		return errMoved
	}
	return err
}

// send reports whether it has stopped because the stream is unused.
func (ws *watches) send(ctx context.Context, stream pb.Watch_WatchClient) bool {
	for {
		requests, unused := ws.takeRequests()
		for _, req := range requests {
			_ = stream.Send(req) // Recv returns the error
		}
		var idle <-chan time.Time
		if unused {
			idle = time.After(watchIdle)
		}
		select {
		case <-ws.wake:
		case <-idle:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

func (ws *watches) takeRequests() (requests []*pb.WatchRequest, unused bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.unsent {
		wanted := len(w.subscribers) > 0
		if wanted && !w.sent {
			requests = append(requests, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
				CreateRequest: &pb.WatchCreateRequest{WatchId: w.id, Key: []byte(w.key), RangeEnd: []byte(w.end)}}})
		} else if !wanted && w.sent {
			requests = append(requests, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
				CancelRequest: &pb.WatchCancelRequest{WatchId: w.id}}})
		}
		w.sent = wanted
	}
	ws.unsent = nil
	return requests, len(ws.byID) == 0
}

func (ws *watches) receive(stream pb.Watch_WatchClient) error {
	for {
		res, err := stream.Recv()
		if err != nil {
			return err
		}
		ws.mu.Lock()
		w := ws.byID[res.WatchId]
		if w != nil {
			w.created = true
			w.notify(res.Events...)
		}
		ws.mu.Unlock()
		if res.Canceled && (res.Created || w != nil) {
			if err := ofCanceledWatch(res.CancelReason); classify(err) == kindLogin {
				return err // the next stream logs in
			}
			return failure{kindRejected, "a watch was canceled: " + res.CancelReason}
		}
	}
}
