package kvd

// Renews leases, and keeps the member list and the auth token current while there are any.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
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
	r := &renewer{session: s, confirmed: sent.Time}
	var err error
	for err == nil && c.resting.wait(ctx, r.lastConfirmed(), s.ttl/3) {
		err = r.renew(ctx)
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

// renewer has the open requests of one lease. While all disks stall, each waits for about the age
// of the lease, and a repeated one waits from the start. So a late request stays open until the
// answer to a newer one arrives, and every answer counts.
type renewer struct {
	session *Session

	mu        sync.Mutex
	confirmed time.Time // when the newest answered request was sent
	open      []openRenewal
	began     time.Time // the latest call of renew
	done      context.CancelFunc
}

type openRenewal struct {
	began  time.Time
	cancel context.CancelFunc
}

func (r *renewer) lastConfirmed() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.confirmed
}

// renew repeats a request on new connections until one is answered. It fails if the lease ran out or
// was rejected, unless the answer to an earlier request has extended it meanwhile.
func (r *renewer) renew(ctx context.Context) error {
	s, c := r.session, r.session.client
	r.mu.Lock()
	before := r.confirmed
	round, done := context.WithDeadline(ctx, before.Add(s.validity()))
	r.began, r.done = time.Now(), done
	r.mu.Unlock()
	defer done()
	var alone atomic.Bool
	err := c.retry(round, laneRenewals, s.ttl/8, func(a *attempt) error {
		late, failed := *a, make(chan error, 1)
		c.share(a.link)
		go func() {
			defer c.release(late.link)
			if err := r.request(ctx, &late, &alone); err != nil {
				failed <- err
			}
		}()
		select {
		case err := <-failed:
			return err
		case <-a.ctx.Done():
			return a.ctx.Err()
		}
	})
	if r.lastConfirmed().After(before) {
		return nil
	}
	return errors.New("its lease could not be renewed: " + statusOf(err).Message())
}

// request outlives its attempt. A rejection ends a whole stream, so each lease then asks alone.
func (r *renewer) request(ctx context.Context, a *attempt, alone *atomic.Bool) (err error) {
	s := r.session
	ctx, cancel := context.WithTimeout(ctx, s.validity())
	defer cancel()
	a.ctx = ctx
	sent := instantNow()
	r.mu.Lock()
	r.open = append(r.open, openRenewal{sent.Time, cancel})
	r.mu.Unlock()

	var res *pb.LeaseKeepAliveResponse
	shares := !alone.Load()
	if shares {
		res, err = s.client.renewals.renew(ctx, a.link, s.lease, s.ttl)
		err = a.accept(res, err)
		shares = err != nil || res.ID == s.lease // a proxy may answer out of order
	}
	if !shares || err != nil && !ofMember(err) {
		alone.Store(true)
		// A stream with one request and one response is a unary call on the wire.
		res, sent = &pb.LeaseKeepAliveResponse{}, instantNow()
		err = a.invoke(ctx, "/etcdserverpb.Lease/LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: s.lease}, res, background)
	}
	if err != nil {
		return err
	}
	a.served()
	switch {
	case res.TTL <= 0:
		s.lose("its lease has expired or was revoked")
	case s.lock == "" && clusterOf(res) != s.cluster: // the backup may have holds that were released
		s.lose("the cluster was restored")
	case s.Check() == nil:
		r.confirm(sent)
	}
	return nil
}

// confirm takes the time at which an answered request was sent, because the lease lasts for its TTL
// from then.
func (r *renewer) confirm(sent instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if sent.After(r.confirmed) {
		r.confirmed = sent.Time
		r.session.extend(sent)
	}
	if !sent.Before(r.began) {
		r.done()
	}
	r.open = slices.DeleteFunc(r.open, func(o openRenewal) bool {
		useless := !o.began.After(sent.Time)
		if useless {
			o.cancel()
		}
		return useless
	})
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
