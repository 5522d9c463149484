package kvd

// Before a member is used, a greeting confirms that it has a quorum and belongs to the cluster. A
// probe does the same for each connection with calls that have no timeout.

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	greetingAge = 5 * time.Second // for which a greeting, and its request ID, are used
	probePause  = 2 * time.Second
	memberList  = "/etcdserverpb.Cluster/MemberList"
	unrelated   = "the endpoint belongs to another cluster than the one that this client has used"
)

// greet returns the base for request IDs. It skips the calls if the member was greeted after since.
// The request ID is fetched first: only the cluster that issued it applies it.
func (a *attempt) greet(since time.Time) (string, error) {
	c, m := a.client, a.member
	if requestID, ok := c.greetedAfter(m, since); ok {
		return requestID, nil
	}
	select {
	case m.greeting <- struct{}{}:
		defer func() { <-m.greeting }()
	case <-a.ctx.Done():
		return "", a.ctx.Err()
	}
	if requestID, ok := c.greetedAfter(m, since); ok {
		return requestID, nil
	}

	ctx, began := metadata.NewOutgoingContext(a.ctx, nil), time.Now() // without the caller's metadata
	var id wrapperspb.StringValue
	var listed pb.MemberListResponse
	var history timelinesResponse
	var reached peer.Peer
	err := a.link.invoke(ctx, "/kvd.v1.History/NewRequestID", &emptypb.Empty{}, &id)
	if err == nil || unsupported(err) {
		err = a.link.invoke(ctx, memberList, &pb.MemberListRequest{Linearizable: true}, &listed, grpc.Peer(&reached))
	}
	if err == nil || unsupported(err) {
		err = a.link.invoke(ctx, "/kvd.v1.History/ListTimelines", &emptypb.Empty{}, &history)
	}
	if err != nil && !unsupported(err) {
		return "", err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.members.recognize(c.etcd.Endpoints(), m, listed.GetHeader().GetClusterId(), history.origin()) {
		return "", failure{kindElsewhere, unrelated}
	}
	c.learn(m, &reached, &listed)
	m.greeted, m.requestID = began, id.Value
	return id.Value, nil
}

func (c *Client) greetedAfter(m *member, since time.Time) (requestID string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return m.requestID, m.greeted.After(since)
}

// learn requires c.mu.
func (c *Client) learn(source *member, reached *peer.Peer, listed *pb.MemberListResponse) {
	configured := c.etcd.Endpoints()
	tls := reached.AuthInfo != nil && reached.AuthInfo.AuthType() == "tls"
	c.members.learn(configured, source, tls, listed)
	for _, m := range c.members.prune(configured) {
		for _, l := range m.links {
			l.retire()
		}
	}
}

// invoke calls a unary method, and never returns the response of an unrelated cluster.
func (a *attempt) invoke(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	if err := a.link.invoke(ctx, method, req, res, opts...); err != nil {
		return err
	}
	id := clusterOf(res)
	if a.client.isOwn(id) {
		return nil
	}
	if _, err := a.greet(time.Now()); err != nil { // the call itself was served
		return failure{kindInterrupted, statusOf(err).Message()}
	}
	if !a.client.isOwn(id) {
		return failure{kindInterrupted, unrelated}
	}
	return nil
}

func (c *Client) isOwn(clusterID uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return clusterID == 0 || c.members.clusterID == 0 || clusterID == c.members.clusterID
}

// probe runs while it is not the only user of the connection. A linearizable read fails where a
// wait would hang: on a member that is paused, isolated or not applying entries, and on a
// connection that is dead.
func (c *Client) probe(l *link) {
	defer c.release(l)
	for {
		select {
		case <-time.After(probePause):
		case <-c.open.Done():
			return
		}
		c.mu.Lock()
		if l.users == 1 {
			l.retire()
		}
		retired, t := l.retired, c.current
		c.mu.Unlock()
		if retired {
			return
		}
		if t == nil || t.member != l.member {
			continue
		}
		var listed pb.MemberListResponse
		var reached peer.Peer
		a := &attempt{client: c, turn: t, link: l, unlimited: c.open}
		err := a.run(defaultPatience, func(a *attempt) error {
			return a.invoke(a.ctx, memberList, &pb.MemberListRequest{Linearizable: true}, &listed, grpc.Peer(&reached))
		})
		if err == nil {
			c.mu.Lock()
			c.learn(t.member, &reached, &listed)
			c.mu.Unlock()
		} else if ofMember(err) {
			c.leave(t)
		}
	}
}
