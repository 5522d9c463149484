package kvd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
)

const (
	defaultPatience = 2 * time.Second // for the first attempt; doubles after each timeout
	anyPatience     = time.Duration(math.MaxInt64 / 2)
	firstPause      = 10 * time.Millisecond
	maxPause        = 500 * time.Millisecond
	triesPerMember  = 3 // after refusals that the same member may overcome
	gateWidth       = 32
	renewalsWidth   = 512 // half of the server's default limit of open calls
)

// attempt is one try of an operation on one member.
type attempt struct {
	*turn
	client    *Client
	link      *link
	keepsLink bool            // the operation will release it
	ctx       context.Context // ends when the member has had enough time
	unlimited context.Context // ends with the operation
	began     time.Time
}

// run retires the connection if it fails.
func (a *attempt) run(patience time.Duration, operation func(*attempt) error) error {
	c := a.client
	ctx, cancel := context.WithTimeout(a.unlimited, patience)
	defer cancel()
	defer context.AfterFunc(c.open, cancel)()
	a.ctx, a.began = ctx, time.Now()
	err := operation(a)
	if err == nil || a.unlimited.Err() != nil || !a.link.failed(err) {
		return err
	}
	c.mu.Lock()
	retired, t := a.link.retire(), c.current
	c.mu.Unlock()
	if retired && a.link.lane == laneWaits && t != nil && t.member == a.member {
		c.leave(t) // the other waits on it are no longer probed
	}
	return err
}

// retry repeats an operation until it succeeds, is rejected, or ctx ends.
func (c *Client) retry(ctx context.Context, ln lane, maxPatience time.Duration, operation func(*attempt) error) error {
	last, patience := "none", defaultPatience
	for failures, pause := 1, firstPause; ctx.Err() == nil; failures, pause = failures+1, min(2*pause, maxPause) {
		t, l, err := c.pick(ln)
		if err != nil {
			return err
		}
		a := &attempt{client: c, turn: t, link: l, unlimited: ctx}
		err = a.run(min(patience, maxPatience), func(a *attempt) error {
			if ln != laneUpkeep { // under overload a member still serves renewals, but not a greeting
				if _, err := a.greet(a.began.Add(-greetingAge)); err != nil {
					return err
				}
			}
			return operation(a)
		})
		if !a.keepsLink {
			c.release(l)
		}
		if err == nil {
			return nil
		}
		final, moveOn := c.judge(t.member, err, failures)
		if final && c.open.Err() == nil {
			return err
		}
		// A short deadline must also leave a silent member, but the end of a wait is no failure.
		if moveOn && (ctx.Err() == nil || ln != laneWaits && errors.Is(ctx.Err(), context.DeadlineExceeded)) {
			c.leave(t)
		}
		last = t.endpoint + ": " + statusOf(err).Message()
		if statusOf(err).Code() == codes.DeadlineExceeded {
			patience = min(2*patience, maxPatience)
		} else if ln == laneWaits { // a long wait must not accumulate patience
			patience = defaultPatience
		}
		sleep(ctx, pause/2+rand.N(pause/2))
	}
	return fmt.Errorf("kvd: %w; last error: %s", ctx.Err(), last)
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
func (c *Client) judge(m *member, err error, failures int) (final, moveOn bool) {
	switch k := classify(err); {
	case ofMember(err):
		return false, true
	case k == kindAgain || k == kindLogin && c.etcd.Username != "":
		return false, failures%triesPerMember == 0
	case k == kindCredentials || k == kindLogin:
		// An unrelated cluster rejects the credentials before it can be recognized.
		c.mu.Lock()
		defer c.mu.Unlock()
		unidentified := c.members.clusterID != 0 && m.id == 0
		return !unidentified, unidentified
	}
	return true, false
}

// read calls a method that is safe to repeat.
func (c *Client) read(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	return c.retry(ctx, laneCalls, anyPatience, func(a *attempt) error {
		return a.invoke(a.ctx, method, req, res, opts...)
	})
}
