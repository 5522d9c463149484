package kvd

// Many small key calls on one gRPC stream, which costs much less than a stream for each. The member
// treats each item as an ordinary call. If the stream breaks, its open calls fail like unary calls on a
// broken connection.

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	pipelineMethod = "/kvd.private.Pipeline/Calls"
	maxStreamCalls = 4096
	maxBatch       = 32 << 10         // bytes of a message
	streamIdle     = 10 * time.Second // without calls, after which a stream may be closed
)

type callStream struct {
	stream  grpc.ClientStream
	ended   context.Context
	end     context.CancelFunc
	free    chan uint32   // IDs. At the member's limit, calls wait here as unary ones wait in gRPC.
	wake    chan struct{} // unsent has grown
	sending sync.Mutex    // keeps the messages in order; taken before mu, or by TryLock

	mu       sync.Mutex
	byID     []*streamCall
	open     int // calls without a last reply, including the canceled ones
	canceled int
	unsent   [][]byte // messages
	used     bool     // since the last check for idleness
	idle     bool     // it was ended for that reason
}

type streamCall struct {
	done     chan error
	response []byte
	canceled bool
}

// openCallStream returns when the member has accepted the stream.
func openCallStream(conn *grpc.ClientConn) (*callStream, error) {
	s := &callStream{wake: make(chan struct{}, 1)}
	s.ended, s.end = context.WithCancel(context.Background())
	var first []byte
	var n uint64
	stream, err := conn.NewStream(s.ended, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
		pipelineMethod, grpc.ForceCodecV2(rawCodec{}))
	if err == nil {
		err = stream.RecvMsg(&first)
	}
	if err == nil {
		n, err = decodeMaxCalls(first)
	}
	if err != nil {
		s.end()
		return nil, err
	}
	n = min(n, maxStreamCalls)
	s.stream, s.byID, s.free = stream, make([]*streamCall, n), make(chan uint32, n)
	for id := range uint32(n) {
		s.free <- id
	}
	return s, nil
}

// run receives until the stream ends, and reports whether it was closed for being idle.
func (s *callStream) run() (wasIdle bool) {
	go s.keepSending()
	var err error
	for err == nil {
		var message []byte
		if err = s.stream.RecvMsg(&message); err == nil {
			err = s.receive(message)
		}
	}
	// The status of the stream must not look like that of a call, which would mean that it was rejected.
	broken := status.Error(codes.Unavailable, "the stream of the call ended: "+statusOf(err).Message())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
	for id, call := range s.byID {
		if call != nil {
			s.byID[id] = nil
			call.done <- broken
		}
	}
	return s.idle
}

// invoke returns errNotSent if the call is too large, or the stream cannot take it.
func (s *callStream) invoke(ctx context.Context, call *keyCall, token string) error {
	size := proto.Size(messageOf(call.req))
	if size+len(token)+len(call.requestID)+len(call.fence) > maxItem {
		return errNotSent
	}
	id, ok := s.takeID(ctx)
	if !ok {
		return errNotSent
	}
	own := &streamCall{done: make(chan error, 1)}
	if item := encodeCall(ctx, id, call, size, token); item == nil || !s.begin(id, own, item) {
		s.free <- id
		return errNotSent
	}
	call.sent = true
	select {
	case err := <-own.done:
		if err != nil {
			return err
		}
		call.received = len(own.response)
		return decodeResponse(own.response, call.res)
	case <-ctx.Done():
		s.cancel(id, own)
		return status.FromContextError(ctx.Err()).Err()
	}
}

func (s *callStream) takeID(ctx context.Context) (uint32, bool) {
	if hasEnded(ctx) {
		return 0, false
	}
	select {
	case id := <-s.free:
		return id, true
	default:
	}
	if s.isBehind() {
		return 0, false
	}
	select {
	case id := <-s.free:
		return id, true
	case <-ctx.Done():
	case <-s.ended.Done():
	}
	return 0, false
}

// isBehind reports whether the member has yet to confirm a cancellation. A stream that is stuck
// therefore gets no calls after the first one has given up.
func (s *callStream) isBehind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.canceled > 0
}

// begin sends a lone call itself. That cannot block, because the member has read all earlier calls.
func (s *callStream) begin(id uint32, call *streamCall, item []byte) bool {
	s.mu.Lock()
	if s.canceled > 0 || s.ended.Err() != nil {
		s.mu.Unlock()
		return false
	}
	alone := s.open == 0 && len(s.unsent) == 0 && s.sending.TryLock()
	s.byID[id], s.open, s.used = call, s.open+1, true
	if !alone {
		s.enqueue(item)
	}
	s.mu.Unlock()
	if alone {
		s.send(item)
		s.sending.Unlock()
	}
	return true
}

func (s *callStream) cancel(id uint32, call *streamCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID[id] == call {
		call.canceled, s.canceled = true, s.canceled+1
		s.enqueue(encodeCancel(id))
	}
}

// enqueue requires s.mu.
func (s *callStream) enqueue(item []byte) {
	if last := len(s.unsent) - 1; last >= 0 && len(s.unsent[last])+len(item) <= maxBatch {
		s.unsent[last] = append(s.unsent[last], item...)
		return
	}
	s.unsent = append(s.unsent, item)
	notify(s.wake)
}

// send requires s.sending. A failure also ends the stream, which run notices.
func (s *callStream) send(message []byte) { _ = s.stream.SendMsg(&message) }

func (s *callStream) keepSending() {
	check := time.NewTicker(streamIdle)
	defer check.Stop()
	for {
		select {
		case <-s.wake:
			runtime.Gosched() // callers that are ready to run join this message
			s.flush()
		case <-check.C:
			s.endIfIdle()
		case <-s.ended.Done():
			return
		}
	}
}

func (s *callStream) flush() {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.mu.Lock()
	messages := s.unsent
	s.unsent = nil
	s.mu.Unlock()
	for _, message := range messages {
		s.send(message)
	}
}

// endIfIdle frees the member's memory, and lets gRPC close a connection that is no longer used.
func (s *callStream) endIfIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.used && s.open == 0 {
		s.idle = true
		s.end()
	}
	s.used = false
}

// receive never waits for a caller.
func (s *callStream) receive(message []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return decodeReplies(message, func(r reply) error {
		if r.id >= uint64(len(s.byID)) || s.byID[r.id] == nil {
			return errors.New("the member answered a call that is not open")
		}
		call := s.byID[r.id]
		if !call.canceled {
			call.response = appendPart(call.response, r.part)
		}
		if !r.last {
			return nil
		}
		if s.byID[r.id], s.open = nil, s.open-1; call.canceled {
			s.canceled--
		}
		s.free <- uint32(r.id)
		call.done <- status.Error(r.code, string(r.message)) // nil for OK
		return nil
	})
}
