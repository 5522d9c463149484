package kvd

import (
	"context"
	"crypto/rand"
	"fmt"

	"google.golang.org/grpc"
)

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
	err := c.retry(ctx, laneCalls, anyPatience, func(a *attempt) error {
		since := a.began.Add(-greetingAge)
		if inDoubt {
			since = a.began // the member must confirm its support again
		}
		base, err := a.greet(since)
		switch {
		case err != nil:
			return err
		case inDoubt && base == "":
			return failure{kindElsewhere, "the member does not support request IDs"}
		case base == "":
			id = ""
		case !inDoubt:
			id = base + "." + rand.Text()
		}
		callCtx := a.unlimited // without an ID there is no second attempt
		if id != "" {
			callCtx = a.ctx
		}
		call := keyCall{method: method, req: req, res: res, opts: opts, requestID: id, fence: fence}
		err = a.invokeKey(callCtx, &call)
		if err == nil {
			return nil
		}
		switch k := classify(err); {
		case k == kindApplied:
			applied = true
		case k == kindTooLarge && c.etcd != nil: // only an etcd client limits the size of a response
			inDoubt = true
		case k == kindInterrupted && call.sent:
			inDoubt = true
			if id == "" {
				if !hasEnded(a.unlimited) {
					c.leave(a.turn, err)
				} else {
					c.suspect(a.turn, a.link)
				}
				return failure{kindRejected, "not retried, because the cluster does not support request IDs: " +
					statusOf(err).Message()}
			}
		case k == kindResult || k == kindFenced:
			inDoubt = false
		case k == kindIDExpired && !inDoubt:
			return failure{kindElsewhere, "the request ID has expired"}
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
