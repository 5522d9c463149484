package kvd

// The connections to members. A server limits the open calls of a connection, so calls that must
// not wait for each other use separate connections. A connection is closed only when it has no
// users, because a member may release the hold of a canceled Acquire.

import (
	"context"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

type lane int

const (
	laneCalls  lane = iota // the application's reads and writes
	laneUpkeep             // renewals, releases and checks of held locks
	laneWaits              // calls without a timeout, on as many connections as they need
)

const (
	maxWaits   = 16 // users of one connection; far below the server's default limit of open calls
	loginShare = 250 * time.Millisecond
	maxLogin   = 10 * time.Second // also within a call without a timeout, because others wait for it
)

type link struct {
	member *member
	lane   lane

	dialed  chan struct{} // closed when conn or dialErr is set
	conn    *grpc.ClientConn
	dialErr error
	close   context.CancelFunc

	users   int  // guarded by Client.mu, like retired
	retired bool // it gets no new users
}

// use returns a connection to release later. The caller holds c.mu.
func (c *Client) use(m *member, ln lane) *link {
	for _, l := range m.links {
		if l.lane == ln && (ln != laneWaits || l.users < maxWaits) {
			l.users++
			return l
		}
	}
	l := &link{member: m, lane: ln, dialed: make(chan struct{}), users: 1}
	open, cancel := context.WithCancel(c.open)
	l.close = cancel
	m.links = append(m.links, l)
	go c.dial(open, l)
	if ln == laneWaits {
		l.users++
		go c.probe(l)
	}
	return l
}

func (c *Client) release(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.users--; l.users == 0 && l.retired {
		l.close()
	}
}

// retire reports whether this call retired the connection. The caller holds Client.mu.
func (l *link) retire() bool {
	if l.retired {
		return false
	}
	l.retired = true
	l.member.links = slices.DeleteFunc(slices.Clone(l.member.links), func(o *link) bool { return o == l })
	if l.users == 0 {
		l.close()
	}
	return true
}

// dial owns the connection until open ends. With grpc.WithBlock, Dial waits for the member.
func (c *Client) dial(open context.Context, l *link) {
	// The interceptors of a connection log in through the Auth of the client that dialed it. That
	// of the application balances over all endpoints, including those that do not respond.
	dialer := c.dialer
	auth := &memberAuth{user: c.etcd, logins: &l.member.logins}
	dialer.Auth = auth
	l.conn, l.dialErr = dialer.Dial(l.member.endpoint)
	if l.dialErr != nil {
		close(l.dialed)
		return
	}
	auth.Auth = clientv3.NewAuthFromAuthClient(pb.NewAuthClient(l.conn), c.etcd)
	close(l.dialed)
	<-open.Done()
	_ = l.conn.Close() // fails only if it is closed already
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

// failed reports whether the error of an attempt calls for a new connection.
func (l *link) failed(err error) bool {
	select {
	case <-l.dialed:
		return l.dialErr != nil || ofConnection(err)
	default:
		return false
	}
}

// invoke calls a unary method. It fails at once if the member is unreachable.
func (l *link) invoke(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	if err := l.ready(ctx); err != nil {
		return err
	}
	all := slices.Concat([]grpc.CallOption{grpc.MaxCallRecvMsgSize(math.MaxInt32)}, opts,
		[]grpc.CallOption{grpc.WaitForReady(false)})
	return l.conn.Invoke(clientv3.WithRequireLeader(ctx), method, req, res, all...)
}

// logins lets concurrent calls to a member share one login. clientv3 logs in for every watch, and
// renewals would wait behind all those password hashes.
type logins struct {
	slot   chan struct{} // guards the other fields
	latest *clientv3.AuthenticateResponse
	at     time.Time
}

type memberAuth struct {
	clientv3.Auth
	*logins
	user *clientv3.Client
}

func (a *memberAuth) Authenticate(ctx context.Context, _, _ string) (*clientv3.AuthenticateResponse, error) {
	select {
	case a.slot <- struct{}{}:
		defer func() { <-a.slot }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if time.Since(a.at) > loginShare {
		ctx, cancel := context.WithTimeout(ctx, maxLogin)
		defer cancel()
		res, err := a.Auth.Authenticate(ctx, a.user.Username, a.user.Password)
		if err != nil {
			return nil, err
		}
		a.latest, a.at = res, time.Now()
	}
	return a.latest, nil
}
