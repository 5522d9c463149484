package kvd

// The connections to members. A server limits the open calls of a connection, so calls that must
// not wait for each other use separate connections. A retired connection is closed when its last
// user is done. That also ends an abandoned Acquire, but unlike a cancellation it keeps the hold.

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

type lane int

const (
	laneCalls    lane = iota // the application's reads and writes
	laneRenewals             // and the greeting of a search, but nothing else
	laneUpkeep               // releases and checks of held locks; the only lane that works after Close
	laneWaits                // Acquire calls, and the watch stream of the locks and elections
	laneWatches              // the streams of Watch and View, whose responses can be large
)

// waits reports whether the calls have no timeout. They get as many connections as they need.
func (ln lane) waits() bool { return ln >= laneWaits }

const maxWaits = 16 // calls on one connection; far below the server's default limit

var anySize = grpc.MaxCallRecvMsgSize(math.MaxInt32)

// plainOptions are those of every unary call. A caller may override only the first.
var plainOptions = []grpc.CallOption{anySize, grpc.WaitForReady(false)}

var errNotNeeded = errors.New("the client no longer uses this endpoint")

type link struct {
	member *member
	lane   lane

	dialed    chan struct{} // closed when conn or dialErr is set, under Client.mu
	conn      *grpc.ClientConn
	pipeline  *pipeline // nil unless key calls may share a stream
	dialErr   error
	close     context.CancelFunc
	closed    context.Context           // ends after the connection, so that the member sees no cancellation
	keptUntil time.Time                 // unless it is used or broken; see dismiss
	reached   atomic.Pointer[peer.Peer] // nil until a call has ended
	locating  sync.Once

	users     int  // guarded by Client.mu, like the following fields
	abandoned int  // open calls that no user waits for
	used      bool // it has served a call, or carried a wait
	retired   bool // it gets no new users
	suspected bool // a probe is in progress
}

// use returns a connection to release later. The caller holds c.mu. After Close any connection will
// do, because a closed etcd client cannot dial with grpc.WithBlock.
func (c *Client) use(m *member, ln lane) *link {
	for _, l := range m.links {
		if c.open.Err() != nil || l.lane == ln && (!ln.waits() || l.users+l.abandoned < maxWaits) {
			l.users++
			return l
		}
	}
	l := &link{member: m, lane: ln, dialed: make(chan struct{}), close: func() {}, users: 1}
	m.links = append(m.links, l)
	if ln.waits() {
		l.users++
		go c.keepProbing(l)
	}
	c.dialNext(m)
	return l
}

// isIdle does not count the probe as a user, and requires Client.mu.
func (l *link) isIdle() bool {
	return l.users == 0 || l.lane.waits() && l.users == 1 && l.abandoned == 0
}

// markUsed requires Client.mu.
func (l *link) markUsed() {
	if !l.used {
		l.used, l.member.dialing.pause = true, firstRedial/2
	}
}

// served records a successful call.
func (a *attempt) served() {
	a.client.confirm(a.turn)
	a.client.mu.Lock()
	defer a.client.mu.Unlock()
	a.link.markUsed()
}

// beginWait returns false if the turn has ended, because nothing would end the wait's connection.
func (a *attempt) beginWait() bool {
	a.client.mu.Lock()
	defer a.client.mu.Unlock()
	if a.ended.Err() != nil {
		return false
	}
	a.link.markUsed()
	return true
}

// share adds a user to a connection that has one.
func (c *Client) share(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l.users++
}

func (c *Client) release(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.users--; l.users > 0 {
		return
	}
	if l.retired {
		l.close()
	} else if c.isDrained() {
		l.member.disconnect()
	} else if c.current == nil || c.current.member != l.member {
		l.dismiss()
	}
}

// dismiss is like retire, but keeps a handshake in progress and a connection that is still new.
func (l *link) dismiss() bool {
	if l.conn == nil || !l.used && time.Now().Before(l.keptUntil) && l.conn.GetState() == connectivity.Ready {
		return false
	}
	return l.retire()
}

// retire reports whether this call retired the connection. The caller holds Client.mu.
func (l *link) retire() bool {
	if l.retired {
		return false
	}
	if l.retired = true; l.conn == nil {
		l.dialErr = cmp.Or(l.dialErr, errNotNeeded)
		close(l.dialed)
	}
	l.member.links = slices.DeleteFunc(slices.Clone(l.member.links), func(o *link) bool { return o == l })
	if l.users == 0 {
		l.close()
	}
	return true
}

func (l *link) ready(ctx context.Context) error {
	select {
	case <-l.dialed:
		if l.dialErr != nil {
			return failure{kindElsewhere, "cannot connect: " + l.dialErr.Error()}
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// invoke calls a unary method. It fails at once if the member is unreachable.
func (l *link) invoke(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	if err := l.ready(ctx); err != nil {
		return err
	}
	all := plainOptions
	if len(opts) > 0 {
		all = slices.Concat(plainOptions[:1], opts, plainOptions[1:])
	}
	if l.reached.Load() == nil {
		locate, located := l.locate()
		defer located()
		all = append(slices.Clip(all), locate)
	}
	// Unlike clientv3.WithRequireLeader, this copies no metadata.
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	return l.conn.Invoke(ctx, method, req, res, all...)
}
