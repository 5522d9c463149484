package kvd

// Establishes connections, so that a failover does not multiply the load of the members:
//
//   - An endpoint has at most one attempt at a time. The most urgent lane gets the result.
//   - An attempt continues when the calls that wait for it give up.
//   - A new connection is not replaced because its member is slow or has no leader.
//   - After a failed attempt, calls fail at once for a random pause that doubles.
//
// The only configured endpoint may be a load balancer, behind which only a new connection reaches
// another member. Its attempts and new connections therefore get less time at first.

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

const (
	minHandshake, maxHandshake = 2 * time.Second, 10 * time.Second
	longHandshake              = 20 * time.Second // which net.Dialer splits among a name's addresses
	firstRedial, maxRedial     = 125 * time.Millisecond, time.Second
	newLinkGrace               = 5 * time.Second
)

var byUrgency = []lane{laneRenewals, laneUpkeep, laneCalls, laneWaits, laneWatches}

// dialing is the state of one endpoint. Client.mu guards it.
type dialing struct {
	stop        context.CancelFunc // nil unless an attempt is in progress
	took        time.Duration      // the last attempt
	pause       time.Duration      // doubles with each attempt, until a new connection serves a call
	notBefore   time.Time
	err         error // for the calls until then
	established int
}

func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2) }

// dialNext begins an attempt if a call waits for a connection and none is in progress. The caller
// holds c.mu.
func (c *Client) dialNext(m *member) {
	d := &m.dialing
	if d.stop != nil {
		return
	}
	for _, l := range m.links {
		if l.conn == nil && l.isIdle() {
			l.retire()
		}
	}
	if m.neediest() == nil {
		return
	}
	if time.Now().Before(d.notBefore) {
		m.failPending(d.err)
		return
	}
	d.pause = min(max(2*d.pause, firstRedial), maxRedial)
	least, grace := maxHandshake, newLinkGrace
	if slices.Equal(withoutDuplicates(c.endpoints()), []string{m.endpoint}) {
		least, grace = minHandshake, jitter(d.pause)
	}
	var ctx context.Context
	ctx, d.stop = context.WithTimeout(context.Background(), attemptLimit(d.took, least))
	go c.dial(ctx, m, grace)
}

// attemptLimit doubles after a slow attempt. After the longest one it starts over, because TCP
// retransmits less and less often, and would be late to notice that the endpoint is back.
func attemptLimit(took, least time.Duration) time.Duration {
	switch {
	case took >= longHandshake*9/10:
		return least
	case 2*took > maxHandshake:
		return longHandshake
	}
	return max(2*took, least)
}

// neediest returns the link that gets the next connection, or nil.
func (m *member) neediest() (best *link) {
	rank := func(l *link) int {
		if l.isIdle() {
			return len(byUrgency) + slices.Index(byUrgency, l.lane)
		}
		return slices.Index(byUrgency, l.lane)
	}
	for _, l := range m.links {
		if l.conn == nil && (best == nil || rank(l) < rank(best)) {
			best = l
		}
	}
	return best
}

func (m *member) failPending(err error) {
	for _, l := range m.links {
		if l.conn == nil {
			l.dialErr = err
			l.retire()
		}
	}
}

func (c *Client) dial(ctx context.Context, m *member, grace time.Duration) {
	began, auth := time.Now(), &memberAuth{client: c, logins: newLogins()}
	conn, err := c.handshake(ctx, m.endpoint, auth)
	c.mu.Lock()
	defer c.mu.Unlock()
	d, stopped := &m.dialing, errors.Is(ctx.Err(), context.Canceled)
	d.stop()
	d.stop, d.took = nil, time.Since(began)
	switch l := m.neediest(); {
	case err != nil && !stopped:
		d.err, d.notBefore = err, time.Now().Add(jitter(d.pause))
		m.failPending(err)
	case err == nil && l == nil:
		go conn.Close()
	case err == nil:
		if l.lane != laneRenewals { // a renewal never waits for the login of another connection
			auth.logins = m.logins
		}
		if from, ok := c.source.(*contextSource); ok && l.lane == laneCalls {
			l.pipeline = &pipeline{conn: conn, login: tokenLogin{from, auth}}
		}
		d.established++
		c.attach(l, conn, grace)
	}
	c.dialNext(m)
}

// handshake returns a connection that is ready for calls.
func (c *Client) handshake(ctx context.Context, endpoint string, auth *memberAuth) (*grpc.ClientConn, error) {
	type result struct {
		conn *grpc.ClientConn
		err  error
	}
	results := make(chan result)
	go func() { // with grpc.WithBlock, the dial waits for the member and cannot be canceled
		conn, err := c.source.dial(endpoint, auth)
		if err == nil {
			auth.Auth = clientv3.NewAuthFromAuthClient(pb.NewAuthClient(conn), c.etcd)
			if err = awaitReady(ctx, conn); err != nil {
				_ = conn.Close()
			}
		}
		select {
		case results <- result{conn, err}:
		case <-ctx.Done():
			if err == nil {
				_ = conn.Close()
			}
		}
	}()
	select {
	case r := <-results:
		return r.conn, r.err
	case <-ctx.Done():
		return nil, errNoHandshake
	}
}

var errNoHandshake = errors.New("the endpoint did not complete the handshake in time")

func awaitReady(ctx context.Context, conn *grpc.ClientConn) error {
	conn.Connect()
	for begun := false; ; begun = true {
		state := conn.GetState()
		switch {
		case state == connectivity.Ready:
			return nil
		case state == connectivity.TransientFailure: // gRPC reports the reason only to a call
			err := conn.Invoke(ctx, memberList, &pb.MemberListRequest{}, &pb.MemberListResponse{}, grpc.WaitForReady(false))
			if err == nil {
				return nil
			}
			return errors.New(statusOf(err).Message())
		case state == connectivity.Idle && begun:
			return errClosedEarly
		case !conn.WaitForStateChange(ctx, state):
			return errNoHandshake
		}
	}
}

var errClosedEarly = errors.New("the endpoint closed the connection")

// attach gives a link its connection. The caller holds c.mu.
func (c *Client) attach(l *link, conn *grpc.ClientConn, grace time.Duration) {
	open, cancel := context.WithCancel(context.Background())
	closed, markClosed := context.WithCancel(context.Background())
	l.conn, l.close, l.closed, l.keptUntil = conn, cancel, closed, time.Now().Add(grace)
	close(l.dialed)
	notBefore := time.Now().Add(jitter(l.member.dialing.pause))
	expiry := time.AfterFunc(grace, func() {
		c.share(l)
		c.release(l)
	})
	go func() {
		if conn.WaitForStateChange(open, connectivity.Ready) {
			c.noteBroken(l, notBefore)
		}
		<-open.Done()
		expiry.Stop()
		_ = conn.Close() // fails only if it is closed already
		markClosed()
	}()
}

// noteBroken keeps gRPC from reconnecting on its own. Waits can outlast a GOAWAY and must then still
// be probed, so their connection is retired by the first call that fails.
func (c *Client) noteBroken(l *link, notBefore time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d := &l.member.dialing; !l.used && notBefore.After(d.notBefore) {
		d.err, d.notBefore = errClosedEarly, notBefore
	}
	if !l.used || !l.lane.waits() {
		l.retire()
	}
}

// connect waits for the connection of an attempt. While the member completes the handshakes of
// other connections, it is not silent.
func (a *attempt) connect(patience time.Duration) error {
	established := func() int {
		a.client.mu.Lock()
		defer a.client.mu.Unlock()
		return a.dialing.established
	}
	for {
		select {
		case <-a.link.dialed:
			return a.link.ready(context.Background())
		default:
		}
		before := established()
		err := a.run(patience, func(a *attempt) error { return a.link.ready(a.ctx) })
		if !errors.Is(err, context.DeadlineExceeded) || hasEnded(a.unlimited) || established() == before {
			return err
		}
	}
}
