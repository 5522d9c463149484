package kvd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	defaultPatience = 2 * time.Second // for the first attempt; doubles after each timeout
	firstPause      = 10 * time.Millisecond
	maxPause        = 500 * time.Millisecond
)

// The beginnings of server messages, which never change (docs/errors.md).
const (
	overloaded = "etcdserver: too many requests"
	oldCluster = "kvd: this operation requires cluster version 6"
)

var temporaryRejections = []string{
	overloaded, oldCluster, "etcdserver: no leader", "etcdserver: not leader",
	"etcdserver: rpc not supported for learner", "etcdserver: corrupt cluster",
	"kvd: this member is fetching the state", "kvd: the disk is full",
	"kvd: this member cannot load the keys",
}

func statusOf(err error) *status.Status {
	var etcdErr rpctypes.EtcdError
	if errors.As(err, &etcdErr) {
		return status.New(etcdErr.Code(), etcdErr.Error())
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return status.FromContextError(err)
	}
	return status.Convert(err)
}

func begins(err error, prefixes ...string) bool {
	message := statusOf(err).Message()
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return strings.HasPrefix(message, prefix)
	})
}

// interrupted reports whether an attempt ended without the cluster's verdict.
func interrupted(err error) bool {
	switch statusOf(err).Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return !begins(err, temporaryRejections...)
	case codes.Unknown, codes.Internal:
		return !begins(err, "etcdserver:", "kvd:", "auth:", "grpc:")
	}
	return false
}

func temporary(err error) bool {
	return interrupted(err) || begins(err, temporaryRejections...)
}

// attempt is one try of an operation on one member.
type attempt struct {
	*turn
	ctx       context.Context // ends when the member has had enough time
	unlimited context.Context // ends with the operation
	began     time.Time
}

// invoke calls a unary method. It fails at once if the member is unreachable.
func (m *member) invoke(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	all := slices.Concat([]grpc.CallOption{grpc.MaxCallRecvMsgSize(math.MaxInt32)}, opts,
		[]grpc.CallOption{grpc.WaitForReady(false)})
	return m.conn.Invoke(clientv3.WithRequireLeader(ctx), method, req, res, all...)
}

// retry repeats an operation until it succeeds, is rejected, or ctx ends.
func (c *Client) retry(ctx context.Context, patience time.Duration, operation func(attempt) error) error {
	last := "none"
	for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, maxPause) {
		t, err := c.pick()
		if err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, patience)
		stop := context.AfterFunc(c.open, cancel)
		err = operation(attempt{t, limited, ctx, time.Now()})
		stop()
		cancel()
		if err == nil || !temporary(err) {
			return err
		}
		last = t.endpoint + ": " + statusOf(err).Message()
		if statusOf(err).Code() == codes.DeadlineExceeded {
			patience *= 2
		}
		if !begins(err, overloaded) && !errors.Is(ctx.Err(), context.Canceled) {
			c.leave(t)
		}
		select {
		case <-time.After(pause/2 + rand.N(pause/2)):
		case <-ctx.Done():
		}
	}
	return fmt.Errorf("kvd: %w; last error: %s", ctx.Err(), last)
}

// read calls a method that is safe to repeat.
func (c *Client) read(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	return c.retry(ctx, defaultPatience, func(a attempt) error {
		return a.invoke(a.ctx, method, req, res, opts...)
	})
}
