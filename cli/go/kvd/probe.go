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
	// idlePause is for a client that only holds leases. With the timeout of the probe, it must leave time
	// to notice a forced release through another member within 10 s (docs/guarantees.md).
	idlePause = 6 * time.Second
)

// listMembers is a linearizable read, which fails where a wait would hang: on a member that is
// paused, isolated or not applying entries, and on a connection that is dead.
func (a *attempt) listMembers() error {
	var listed pb.MemberListResponse
	var reached peer.Peer
	err := a.invoke(a.ctx, memberList, &pb.MemberListRequest{Linearizable: true}, &listed, grpc.Peer(&reached))
	if err == nil {
		a.client.mu.Lock()
		defer a.client.mu.Unlock()
		a.client.learn(a.member, &reached, &listed)
	}
	return err
}

// onlyMonitors reports whether nothing but the watches of held locks uses a connection, and requires c.mu.
func (c *Client) onlyMonitors(l *link) bool {
	const probeAndStream = 2
	return c.watches.link.Load() == l && c.watches.waiting.Load() == 0 && l.users == probeAndStream && l.abandoned == 0
}

// probe ends the turn unless its member serves a read on this connection.
func (c *Client) probe(t *turn, l *link) {
	a := &attempt{client: c, turn: t, link: l, unlimited: c.open}
	if err := a.run(defaultPatience, (*attempt).listMembers); err != nil && ofMember(err) && c.open.Err() == nil {
		c.leave(t, err)
	}
}

// keepProbing runs while it is not the only user of the connection.
func (c *Client) keepProbing(l *link) {
	defer c.release(l)
	for unprobed := probePause; sleep(c.open, probePause); unprobed += probePause {
		c.mu.Lock()
		if l.isIdle() {
			l.dismiss()
		}
		retired, connected, t := l.retired, l.conn != nil, c.current
		due := unprobed >= idlePause || !c.onlyMonitors(l)
		c.mu.Unlock()
		if retired {
			return
		}
		if due && connected && t != nil && t.member == l.member {
			c.probe(t, l)
			unprobed = 0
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
		c.probe(t, l)
		c.mu.Lock()
		defer c.mu.Unlock()
		l.suspected = false
	}()
}
