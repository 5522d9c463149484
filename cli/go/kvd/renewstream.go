package kvd

// Carries the renewals of a connection, because a member limits its open calls. It answers a stream
// in order, and on stalled disks each renewal waits for about the age of its lease. So only similar
// TTLs share a stream.

import (
	"context"
	"io"
	"math/bits"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const classBits = 4 // the highest of a TTL in seconds, which the leases of one stream have in common

var errStreamEnded = failure{kindInterrupted, "the member ended the stream"}

type streamKey struct {
	link  *link
	class time.Duration
}

type renewalStreams struct {
	mu   sync.Mutex // also guards the streams
	open map[streamKey]*renewalStream
}

type renewalStream struct {
	unsent  []int64
	waiting []chan<- renewalReply // in the order of the requests
	used    time.Time
	wake    chan struct{}
}

type renewalReply struct {
	res *pb.LeaseKeepAliveResponse
	err error
}

func classOf(ttl time.Duration) time.Duration {
	return ttl.Truncate(time.Second << max(bits.Len64(uint64(ttl/time.Second))-classBits, 0))
}

// renew requires a connection that has been dialed. An error may be that of another lease.
func (all *renewalStreams) renew(ctx context.Context, l *link, lease int64, ttl time.Duration) (*pb.LeaseKeepAliveResponse, error) {
	reply := make(chan renewalReply, 1)
	all.add(streamKey{l, classOf(ttl)}, lease, reply)
	select {
	case r := <-reply:
		return r.res, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (all *renewalStreams) add(key streamKey, lease int64, reply chan<- renewalReply) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.open[key]
	if s == nil {
		s = &renewalStream{wake: make(chan struct{}, 1)}
		all.open[key] = s
		go all.run(key, s)
	}
	s.unsent, s.waiting, s.used = append(s.unsent, lease), append(s.waiting, reply), time.Now()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// run ends with the connection at the latest.
func (all *renewalStreams) run(key streamKey, s *renewalStream) {
	ctx, cancel := context.WithCancel(withLastToken(key.link.closed))
	defer cancel()
	call, err := pb.NewLeaseClient(key.link.conn).LeaseKeepAlive(clientv3.WithRequireLeader(ctx),
		background, grpc.WaitForReady(false))
	if err == nil {
		go all.write(call, key, s, cancel)
		err = all.read(call, s)
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.open[key] == s {
		delete(all.open, key)
	}
	for _, reply := range s.waiting {
		reply <- renewalReply{err: err}
	}
}

func (all *renewalStreams) read(call pb.Lease_LeaseKeepAliveClient, s *renewalStream) error {
	for {
		res, err := call.Recv()
		if err == io.EOF {
			return errStreamEnded
		} else if err != nil {
			return err
		}
		all.mu.Lock()
		if len(s.waiting) > 0 {
			s.waiting[0] <- renewalReply{res: res}
			s.waiting = s.waiting[1:]
		}
		all.mu.Unlock()
	}
}

// write cancels a stream that no lease has used for a TTL.
func (all *renewalStreams) write(call pb.Lease_LeaseKeepAliveClient, key streamKey, s *renewalStream, cancel func()) {
	checks := time.NewTicker(max(key.class, time.Second))
	defer checks.Stop()
	for ended := call.Context().Done(); ; {
		select {
		case <-s.wake:
		case <-checks.C:
		case <-ended:
			return
		}
		leases, idle := all.takeUnsent(key, s)
		if idle {
			cancel()
			return
		}
		for _, lease := range leases {
			if call.Send(&pb.LeaseKeepAliveRequest{ID: lease}) != nil {
				return // read gets the reason
			}
		}
	}
}

// takeUnsent withdraws an idle stream, so that it gets no further requests.
func (all *renewalStreams) takeUnsent(key streamKey, s *renewalStream) (leases []int64, idle bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	leases, s.unsent = s.unsent, nil
	if idle = len(leases) == 0 && time.Since(s.used) > key.class; idle && all.open[key] == s {
		delete(all.open, key)
	}
	return leases, idle
}
