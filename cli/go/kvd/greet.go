package kvd

// Before a member is used, a greeting confirms that it has a quorum and belongs to the cluster.

import (
	"cmp"
	"context"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	greetingAge   = 5 * time.Second // for which a greeting, and its request ID, are used
	memberList    = "/etcdserverpb.Cluster/MemberList"
	newRequestID  = "/kvd.v1.History/NewRequestID"
	listTimelines = "/kvd.v1.History/ListTimelines"
	unrelated     = "the endpoint belongs to another cluster than the one that this client has used"
	replaced      = "a recovery has replaced the endpoint's cluster; to return to it deliberately, " +
		"delete the context's file in contexts.json-recoveries or the login directory's recovery.json, if any, " +
		"and restart the client with only its endpoints"
)

var (
	errUnrelated = failure{kindElsewhere, unrelated}
	errReplaced  = failure{kindElsewhere, replaced}
)

// greet returns the base for request IDs. It skips the calls if the member was greeted after since.
//
// A rate limit admits the other two calls beyond the limit, so the member list comes first: rejected
// greetings would otherwise keep the limit exceeded. The timelines come last, and identify the cluster
// that issued the request ID. No other cluster applies it.
func (a *attempt) greet(since time.Time) (string, error) {
	c, m := a.client, a.member
	if requestID, ok := c.greetedAfter(m, since); ok {
		return requestID, nil
	}
	c.mu.Lock()
	greeting := m.greeting
	c.mu.Unlock()
	select {
	case greeting <- struct{}{}:
		defer func() { <-greeting }()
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
	err := a.link.invoke(ctx, memberList, &pb.MemberListRequest{Linearizable: true}, &listed, grpc.Peer(&reached))
	if err == nil || unsupported(err) {
		err = a.link.invoke(ctx, newRequestID, &emptypb.Empty{}, &id)
	}
	if err == nil || unsupported(err) {
		err = a.link.invoke(ctx, listTimelines, &emptypb.Empty{}, &history)
	}
	if err != nil && !unsupported(err) {
		return "", err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.members.recovery.replaced(&history) {
		c.members.refused = m.endpoint
		return "", errReplaced
	}
	if !c.members.recognize(c.endpoints(), m, listed.GetHeader().GetClusterId(), history.origin()) {
		return "", errUnrelated
	}
	c.members.follow(&history)
	c.members.refused = ""
	c.learn(m, &reached, &listed)
	c.members.history = cmp.Or(history.newest().ID, c.members.clusterID)
	c.keyRefused.Store(nil)
	m.greeted, m.requestID = began, id.Value
	return id.Value, nil
}

// explainLast adds the refusal of a replaced cluster, which a later error would hide.
func (c *Client) explainLast(last string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.members.refused == "" || strings.HasSuffix(last, replaced) {
		return last
	}
	return last + "; " + c.members.refused + ": " + replaced
}

func (c *Client) greetedAfter(m *member, since time.Time) (requestID string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return m.requestID, m.greeted.After(since)
}

// learn requires c.mu.
func (c *Client) learn(source *member, reached *peer.Peer, listed *pb.MemberListResponse) {
	tls := reached.AuthInfo != nil && reached.AuthInfo.AuthType() == "tls"
	c.members.learn(c.endpoints(), source, tls, listed)
	c.upkeep.listed = time.Now()
	for _, m := range c.members.prune(c.endpoints()) {
		m.disconnect()
	}
}

// invoke calls a unary method, and never returns the response of an unrelated cluster.
func (a *attempt) invoke(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	return a.accept(res, a.link.invoke(ctx, method, req, res, opts...))
}

// accept examines the outcome of a call.
func (a *attempt) accept(res any, err error) error {
	if err != nil {
		return err
	}
	a.client.keyRefused.Store(nil)
	return a.verify(clusterOf(res))
}

// verify checks the cluster ID of a response.
func (a *attempt) verify(id uint64) error {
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

// history changes when a greeting finds that the cluster may have been restored or rolled back.
func (c *Client) history() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members.history
}
