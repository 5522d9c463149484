package kvd

// Tells a slow transfer from a silent member. gRPC shows nothing of a message until it is complete, so
// a late attempt asks the kernel whether its connection is still moving data.

import (
	"context"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	samplePause = time.Second
	bulkBytes   = 4096 // between two samples; more than probes and progress reports bring
	locateLimit = 50 * time.Millisecond
)

var errStalled = errors.New("the connection moves no data")

// traffic has the counters of a TCP connection, in bytes.
type traffic struct{ received, acknowledged, queued uint64 }

// movedSince requires more than acknowledgments, which the host of a paused member sends too.
func (t traffic) movedSince(before traffic) bool {
	return t.received >= before.received+bulkBytes ||
		t.acknowledged >= before.acknowledged+bulkBytes && (t.received > before.received || before.queued >= bulkBytes)
}

// traffic returns false if the counters are not available.
func (l *link) traffic() (traffic, bool) {
	select {
	case <-l.dialed:
	default:
		return traffic{}, false
	}
	l.locating.Do(func() {
		if l.reached.Load() == nil { // a call reports its addresses when it ends, even unanswered
			ctx, cancel := context.WithTimeout(context.Background(), locateLimit)
			defer cancel()
			_ = l.invoke(ctx, newRequestID, &emptypb.Empty{}, &emptypb.Empty{})
		}
	})
	if reached := l.reached.Load(); reached != nil {
		local, isTCP := reached.LocalAddr.(*net.TCPAddr)
		if remote, ok := reached.Addr.(*net.TCPAddr); ok && isTCP {
			return trafficOf(local, remote)
		}
	}
	return traffic{}, false
}

// locate returns an option for a call, and a function to run after that call.
func (l *link) locate() (grpc.CallOption, func()) {
	reached := new(peer.Peer)
	return grpc.Peer(reached), func() {
		if reached.Addr != nil {
			l.reached.Store(reached)
		}
	}
}

// limit returns a child of ctx that ends when the connection has moved no data for that long. The
// lanes of renewals and releases carry nothing large, so their time is never extended.
func (l *link) limit(ctx context.Context, patience time.Duration) (context.Context, context.CancelFunc) {
	if l.lane == laneRenewals || l.lane == laneUpkeep || patience <= samplePause {
		return context.WithTimeout(ctx, patience)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	end := time.Now().Add(patience)
	timer := time.AfterFunc(samplePause, func() {
		before, known := l.traffic()
		for sleep(ctx, min(samplePause, time.Until(end))) {
			now, ok := l.traffic()
			if known && ok && now.movedSince(before) {
				end = time.Now().Add(patience)
			} else if !time.Now().Before(end) {
				cancel(errStalled)
			}
			before, known = now, ok
		}
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// asTimeout corrects the error of a call that limit has ended.
func asTimeout(ctx context.Context, err error) error {
	if err != nil && context.Cause(ctx) == errStalled && statusOf(err).Code() == codes.Canceled {
		return context.DeadlineExceeded
	}
	return err
}
