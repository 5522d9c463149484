package kvd

import (
	"context"
	"fmt"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
)

const (
	defaultPatience = 2 * time.Second // for the first attempt; doubles after each timeout
	anyPatience     = time.Duration(math.MaxInt64 / 2)
	firstPause      = 10 * time.Millisecond
	maxPause        = 500 * time.Millisecond
	triesPerMember  = 3               // after refusals that the same member may overcome
	newKeyPatience  = 2 * time.Second // kvctl login on a member revokes a key before it stores the next
	gateWidth       = 32
)

// attempt is one try of an operation on one member.
type attempt struct {
	*turn
	client    *Client
	link      *link
	ctx       context.Context // ends when the member has had enough time
	unlimited context.Context // ends with the operation
	began     time.Time
}

// run retires the connection if it fails.
func (a *attempt) run(patience time.Duration, operation func(*attempt) error) error {
	c := a.client
	ctx, cancel := a.link.limit(a.unlimited, patience)
	defer cancel()
	if o := a.during; o != nil {
		defer context.AfterFunc(o.over, func() {
			if o.winner != a.turn {
				cancel()
			}
		})()
	}
	a.ctx, a.began = ctx, time.Now()
	err := asTimeout(ctx, operation(a))
	if err == nil || hasEnded(a.unlimited) || !ofConnection(err) {
		return err
	}
	c.mu.Lock()
	retired, t := a.link.dismiss(), c.current
	c.mu.Unlock()
	if retired && a.link.lane.waits() && t != nil && t.member == a.member {
		c.leave(t, err) // the other waits on it are no longer probed
	}
	return err
}

// retry repeats an operation until it succeeds, is rejected, or ctx ends.
func (c *Client) retry(ctx context.Context, ln lane, maxPatience time.Duration, operation func(*attempt) error) error {
	c.retries.Add(1)
	defer c.retries.Add(-1)
	running := ctx
	if ln != laneUpkeep {
		var cancel context.CancelFunc
		running, cancel = either(ctx, c.open)
		defer cancel()
	}
	last, patience := "none", defaultPatience
	for failures, pause := 1, firstPause; running.Err() == nil; failures, pause = failures+1, min(2*pause, maxPause) {
		t, l, err := c.pick(ln)
		if err != nil {
			return err
		}
		a := &attempt{client: c, turn: t, link: l, unlimited: running}
		if err = a.try(ln, min(patience, maxPatience), operation); err == nil {
			return nil
		}
		if ln != laneUpkeep && c.open.Err() != nil {
			break
		}
		final, moveOn := c.judge(a, err, failures)
		if final {
			return err
		}
		if moveOn && !hasEnded(running) {
			c.leave(t, err)
		}
		last = t.endpoint + ": " + statusOf(err).Message()
		if statusOf(err).Code() == codes.DeadlineExceeded {
			patience = min(2*patience, maxPatience)
		} else if ln.waits() { // a long wait must not accumulate patience
			patience = defaultPatience
		}
		sleep(running, jitter(pause))
	}
	if ctx.Err() == nil {
		return ErrClosed
	}
	return fmt.Errorf("kvd: %w; last error: %s", ctx.Err(), c.explainLast(last))
}

// try greets the member if necessary, runs the operation and releases the connection.
func (a *attempt) try(ln lane, patience time.Duration, operation func(*attempt) error) error {
	c := a.client
	defer c.release(a.link)
	err := a.connect(patience)
	if err == nil {
		err = a.run(patience, func(a *attempt) error {
			if ln != laneUpkeep && ln != laneRenewals { // under overload a member serves these, but no greeting
				if _, err := a.greet(a.began.Add(-greetingAge)); err != nil {
					return err
				}
				c.confirm(a.turn)
			}
			if ln.waits() && !a.beginWait() {
				return errMoved
			}
			return operation(a)
		})
	}
	if err == nil {
		a.served()
	} else if !ln.waits() && statusOf(err).Code() == codes.DeadlineExceeded && hasEnded(a.unlimited) {
		c.suspect(a.turn, a.link)
	}
	return err
}

// hasEnded is also true just before the timer of ctx fires, when gRPC already reports the deadline.
func hasEnded(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

// either returns a child of ctx that also ends with other, and with its cause.
func either(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// gate limits the concurrent calls of one kind. Thousands of locks would otherwise delay the renewals,
// and time out in each other's way.
type gate struct {
	lane  lane
	slots chan struct{}
}

func newGate(ln lane, width int) gate { return gate{ln, make(chan struct{}, width)} }

// queue is like retry, but first waits at a gate.
func (c *Client) queue(ctx context.Context, g gate, maxPatience time.Duration, operation func(*attempt) error) error {
	select {
	case g.slots <- struct{}{}:
		defer func() { <-g.slots }()
	case <-ctx.Done():
	}
	return c.retry(ctx, g.lane, maxPatience, operation)
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// judge decides whether there is another attempt, and whether it goes to another member.
func (c *Client) judge(a *attempt, err error, failures int) (final, moveOn bool) {
	switch k := classify(err); {
	case ofMember(err):
		return false, true
	case k == kindAgain || k == kindLogin && c.source.hasPassword():
		return false, failures%triesPerMember == 0
	case k == kindKey && c.awaitsKey(a):
		return false, false
	case k == kindCredentials || k == kindLogin || k == kindKey:
		// An unrelated cluster rejects the credentials before it can be recognized.
		c.mu.Lock()
		defer c.mu.Unlock()
		unidentified := c.members.clusterID != 0 && a.member.id == 0
		return !unidentified, unidentified
	}
	return true, false
}

// awaitsKey reports whether the TLS files may still provide a key that replaces the refused one. The
// member closes the connections of that key, and gRPC reads the files for the next.
func (c *Client) awaitsKey(a *attempt) bool {
	now := time.Now()
	c.keyRefused.CompareAndSwap(nil, &now)
	first := c.keyRefused.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members.clusterID != 0 && (first == nil || a.began.Sub(*first) < newKeyPatience)
}

// read calls Range, which is safe to repeat.
func (c *Client) read(ctx context.Context, req *pb.RangeRequest, res *pb.RangeResponse, opts ...grpc.CallOption) error {
	return c.retry(ctx, laneCalls, anyPatience, func(a *attempt) error {
		return a.invokeKey(a.ctx, &keyCall{method: rangeMethod, req: req, res: res, opts: opts})
	})
}
