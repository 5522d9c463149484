package kvd

// A probe confirms that a connection with calls that have no timeout still leads to a working member.
// It also keeps the member list current.

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
)

const (
	probePause = 2 * time.Second
	idlePause  = 10 * time.Second // for a client that only holds leases, if it renews none sooner
)

// listMembers is a linearizable read, which fails where a wait would hang: on a member that is
// paused, isolated or not applying entries, and on a connection that is dead.
func (a *attempt) listMembers() error { return a.list(true) }

// listLocally costs the cluster no quorum round, and tests only the connection.
func (a *attempt) listLocally() error { return a.list(false) }

func (a *attempt) list(linearizable bool) error {
	var listed pb.MemberListResponse
	var reached peer.Peer
	err := a.invoke(a.ctx, memberList, &pb.MemberListRequest{Linearizable: linearizable}, &listed, grpc.Peer(&reached))
	if err == nil {
		a.client.mu.Lock()
		defer a.client.mu.Unlock()
		a.client.learn(a.member, &reached, &listed)
	}
	return err
}

// idleProbes paces the probes of a client that only holds leases. A renewal has just shown that the
// member has a quorum, so most of the probes that follow one can be local.
type idleProbes struct {
	renewals     uint64    // Client.renewed at the last probe
	last         time.Time // when that began
	linearizable time.Time
}

func newIdleProbes(now time.Time, renewals uint64) *idleProbes {
	return &idleProbes{renewals, now, now}
}

// due returns the probe to run now, or nil.
func (p *idleProbes) due(now time.Time, renewals uint64, isIdle bool) func(*attempt) error {
	if isIdle && renewals == p.renewals && now.Sub(p.last) < idlePause {
		return nil
	}
	p.renewals, p.last = renewals, now
	if isIdle && now.Sub(p.linearizable) < idlePause {
		return (*attempt).listLocally
	}
	p.linearizable = now
	return (*attempt).listMembers
}

// probe ends the turn unless its member serves a read on this connection.
func (c *Client) probe(t *turn, l *link, read func(*attempt) error) {
	a := &attempt{client: c, turn: t, link: l, unlimited: c.open}
	if err := a.run(defaultPatience, read); err != nil && ofMember(err) && c.open.Err() == nil {
		c.leave(t, err)
	}
}

// keepProbing runs while it is not the only user of the connection.
func (c *Client) keepProbing(l *link) {
	defer c.release(l)
	probes := newIdleProbes(time.Now(), c.renewed.Load())
	for sleep(c.open, probePause) {
		c.mu.Lock()
		if l.isIdle() {
			l.dismiss()
		}
		retired, connected, t := l.retired, l.conn != nil, c.current
		onlyHolds := l.lane == laneWaits && l.users == 2 && l.abandoned == 0 && c.watches.link.Load() == l &&
			c.watches.waiting.Load() == 0
		c.mu.Unlock()
		if retired {
			return
		}
		if !connected || t == nil || t.member != l.member {
			continue
		}
		if read := probes.due(time.Now(), c.renewed.Load(), onlyHolds); read != nil {
			c.probe(t, l, read)
		}
	}
}

// suspect probes a connection on which the deadline of a caller has passed. That alone is no reason
// to move the renewals and waits, because the deadline may have been short.
func (c *Client) suspect(t *turn, l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.retired || l.suspected {
		return
	}
	l.users, l.suspected = l.users+1, true
	go func() {
		defer c.release(l)
		c.probe(t, l, (*attempt).listMembers)
		c.mu.Lock()
		defer c.mu.Unlock()
		l.suspected = false
	}()
}
