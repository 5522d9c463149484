package kvd

// Renews leases, and keeps the member list and the auth token current while there are any.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/bits"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	upkeepPause = 500 * time.Millisecond
	listAge     = idlePause + upkeepPause // after which the member list is read again, unless a probe has read it
)

// background lets the member delay a renewal, so that it shares a sync with others.
var background = grpc.PerRPCCredentials(headers{"kvd-background": "true"})

// upkeep is guarded by Client.mu.
type upkeep struct {
	leases   int
	running  bool
	listed   time.Time
	loginDue time.Time // zero: the token of the etcd client is not known yet
}

// keepAlive runs until the session ends.
func (s *Session) keepAlive(sent instant) {
	c := s.client
	c.countLeases(1)
	defer c.countLeases(-1)
	ctx, cancel := either(s.held, c.open)
	defer cancel()
	var err error
	for err == nil && c.resting.wait(ctx, sent.Time, s.ttl/3) {
		if sent, err = s.renew(ctx, sent.Add(s.validity())); err == nil {
			s.extend(sent)
		}
	}
	if c.open.Err() != nil {
		s.cancel(s.lost("the client was closed"))
	} else if s.held.Err() == nil {
		s.lose(err.Error())
	}
}

func (s *Session) lose(reason string) {
	loss := s.lost(reason)
	if s.cancel(loss); context.Cause(s.held) != loss {
		return // it had ended already
	}
	if s.lock != "" {
		reason = s.lock + ": " + reason
	}
	logLater(slog.LevelWarn, "kvd: lease lost", "lease", fmt.Sprintf("%x", s.lease), "reason", reason)
}

// renew returns when the acknowledged request was sent, because the lease lasts for its TTL from
// then. A late request stays open while it is repeated on a new connection, and any reply counts.
func (s *Session) renew(ctx context.Context, deadline time.Time) (instant, error) {
	type renewal struct {
		pb.LeaseKeepAliveResponse
		sent instant
	}
	var first atomic.Pointer[renewal]
	c := s.client
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	renewals := c.renewals[bits.Len64(uint64(s.ttl/time.Second))%len(c.renewals)]
	err := c.queue(ctx, renewals, s.ttl/8, func(a *attempt) error {
		late, failed := *a, make(chan error, 1)
		late.ctx = ctx
		c.share(a.link)
		go func() {
			defer c.release(late.link)
			// A stream with one request and one response is a unary call on the wire.
			r := &renewal{sent: instantNow()}
			if err := late.invoke(ctx, "/etcdserverpb.Lease/LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: s.lease},
				&r.LeaseKeepAliveResponse, background); err != nil {
				failed <- err
				return
			}
			late.served()
			first.CompareAndSwap(nil, r)
			cancel()
		}()
		select {
		case err := <-failed:
			return err
		case <-a.ctx.Done():
			return a.ctx.Err()
		}
	})
	r := first.Load()
	switch {
	case r == nil:
		return instant{}, errors.New("its lease could not be renewed: " + statusOf(err).Message())
	case r.TTL <= 0:
		return instant{}, errors.New("its lease has expired or was revoked")
	case s.lock == "" && clusterOf(r) != s.cluster: // the backup may have holds that were released
		return instant{}, errors.New("the cluster was restored")
	}
	return r.sent, nil
}

func (c *Client) countLeases(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.upkeep.leases += n; !c.upkeep.running && n > 0 {
		c.upkeep.running = true
		go c.keepUp()
	}
}

// keepUp ignores rejections, because the renewals report those that matter.
func (c *Client) keepUp() {
	for sleep(c.open, upkeepPause) {
		c.mu.Lock()
		u, now := &c.upkeep, time.Now()
		u.running = u.leases > 0
		running := u.running
		login := running && c.source.hasPassword() && now.After(u.loginDue)
		list := running && now.Sub(u.listed) > listAge
		if login {
			u.loginDue = now.Add(anyPatience) // a rejected password is not repeated
		}
		if list {
			u.listed = now
		}
		c.mu.Unlock()
		if !running {
			return
		}
		ctx, cancel := context.WithTimeout(c.open, maxLogin)
		if login {
			_ = c.retry(ctx, laneUpkeep, anyPatience, (*attempt).login)
		}
		if list {
			_ = c.retry(ctx, laneUpkeep, anyPatience, (*attempt).listMembers)
		}
		cancel()
	}
}
