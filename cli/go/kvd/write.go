package kvd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// requestIDAge is the time for which new request IDs are derived from the same one.
const requestIDAge = 5 * time.Second

// replyDropped begins the errors of a write that was applied. Earlier kvd versions send the second.
var replyDropped = []string{"kvd: the write was applied", "kvd: the reply is larger"}

var errNotRetried = errors.New("kvd: not retried, because the cluster does not support request IDs")

// newRequestID returns an unused ID, or an empty string if the member does not support them.
func (m *member) newRequestID(ctx context.Context) (string, error) {
	m.mu.Lock()
	base, fetched := m.requestID, m.fetched
	m.mu.Unlock()
	if time.Since(fetched) > requestIDAge {
		var res wrapperspb.StringValue
		fetched = time.Now()
		ctx = metadata.NewOutgoingContext(ctx, nil) // the caller's is meant for the write
		err := m.invoke(ctx, "/kvd.v1.History/NewRequestID", &emptypb.Empty{}, &res)
		if err != nil && status.Code(err) != codes.Unimplemented && !begins(err, oldCluster) {
			return "", err
		}
		base = res.Value
		m.mu.Lock()
		m.requestID, m.fetched = base, fetched
		m.mu.Unlock()
	}
	if base == "" {
		return "", nil
	}
	return base + "." + rand.Text(), nil
}

func (m *member) forgetRequestID() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fetched = time.Time{}
}

// isResult reports whether the cluster stores this error, so that it is also the result of all
// earlier attempts.
func isResult(err error) bool {
	switch statusOf(err).Code() {
	case codes.NotFound, codes.OutOfRange, codes.FailedPrecondition:
		return !temporary(err)
	}
	return begins(err, "etcdserver: key not found")
}

// headers is the metadata of exactly one call. Metadata in a context would also be sent with the
// login that clientv3 performs within the call.
type headers map[string]string

func (h headers) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return h, nil
}

func (headers) RequireTransportSecurity() bool { return false }

// write applies a request at most once, by the retry rules of docs/idempotency.md. fence may be
// empty.
func (c *Client) write(ctx context.Context, method, fence string, req, res any, opts []grpc.CallOption) error {
	var id string
	var inDoubt, applied bool
	err := c.retry(ctx, defaultPatience, func(a attempt) error {
		if inDoubt {
			a.forgetRequestID() // the member must confirm its support again
		}
		fresh, err := a.newRequestID(a.ctx)
		switch {
		case err != nil:
			return err
		case !inDoubt:
			id = fresh
		case fresh == "":
			return status.Error(codes.Unavailable, "the member does not support request IDs")
		}
		callCtx := a.unlimited // without an ID there is no second attempt
		sent := headers{}
		if id != "" {
			callCtx, sent["kvd-request-id"] = a.ctx, id
		}
		if fence != "" {
			sent["kvd-fence"] = fence
		}
		var reached peer.Peer // stays empty if the request was not sent
		err = a.invoke(callCtx, method, req, res,
			append(slices.Clip(opts), grpc.Peer(&reached), grpc.PerRPCCredentials(sent))...)
		switch code := statusOf(err).Code(); {
		case err == nil:
		case code == codes.AlreadyExists || begins(err, replyDropped...):
			applied = true
		case begins(err, "grpc: received message larger"):
			inDoubt = true // the text is the same for the server's limit and for the client's
		case interrupted(err) && reached.Addr != nil:
			inDoubt = true
			if id == "" {
				c.leave(a.turn)
				return fmt.Errorf("%w: %s", errNotRetried, statusOf(err).Message())
			}
		case code == codes.Aborted && id != "" && !inDoubt:
			return status.Error(codes.Unavailable, "the request ID has expired")
		case isResult(err):
			inDoubt = false
		}
		return err
	})
	// The cause is not wrapped: clientv3 would replace an error that contains a gRPC status.
	switch {
	case applied:
		return fmt.Errorf("%w: %v", ErrReplyLost, err)
	case err != nil && inDoubt:
		return fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
	}
	return err
}
