package kvd

// Decides which key calls of a connection share its callStream, and opens that stream. Whenever no
// stream is ready, a call is unary; none waits for a stream to open.

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

const (
	busyCalls = 8 // unary calls, after which the stream is opened

	// The stream copies a response twice more than a unary call does. After a large one, calls are unary.
	largeResponse = 16 << 10
	largePause    = 10 * time.Second
)

// errNotSent means that the stream has not taken a call, so that it can be made in another way.
var errNotSent = errors.New("the stream did not take the call")

// keyCall is one attempt of a Range, Put, DeleteRange or Txn.
type keyCall struct {
	method           string
	req, res         any
	opts             []grpc.CallOption
	requestID, fence string // of a write, or empty
	sent             bool   // the request may have reached the member
	received         int    // bytes of the response, if it came on the stream
}

func (call *keyCall) isWrite() bool { return call.method != rangeMethod }

// pipeline belongs to a connection of laneCalls, in a client from Connect.
type pipeline struct {
	conn   *grpc.ClientConn
	login  tokenLogin
	calls  atomic.Int64 // that would have used the stream, since it was last idle
	stream atomic.Pointer[callStream]
	paused atomic.Bool // after a large response
}

// invokeKey is like invoke, for a key call.
func (a *attempt) invokeKey(ctx context.Context, call *keyCall) error {
	err := errNotSent
	if p := a.link.pipeline; p != nil && a.member.isDirect.Load() {
		err = p.invoke(ctx, call)
	}
	if err == errNotSent {
		err = a.link.invokeUnary(ctx, call)
	}
	return a.accept(call.res, err)
}

func (l *link) invokeUnary(ctx context.Context, call *keyCall) error {
	if !call.isWrite() {
		return l.invoke(ctx, call.method, call.req, call.res, call.opts...)
	}
	var reached peer.Peer // stays empty if the request was not sent
	opts := append(make([]grpc.CallOption, 0, len(call.opts)+2), call.opts...)
	err := l.invoke(ctx, call.method, call.req, call.res,
		append(opts, grpc.Peer(&reached), grpc.PerRPCCredentials(writeHeaders(call)))...)
	call.sent = reached.Addr != nil
	return err
}

func writeHeaders(call *keyCall) headers {
	all := make(headers, 2)
	if call.requestID != "" {
		all["kvd-request-id"] = call.requestID
	}
	if call.fence != "" {
		all["kvd-fence"] = call.fence
	}
	return all
}

// suitsStream rejects what an item cannot express, a listing, which would delay the other calls, and a
// write that could not be repeated if the stream broke.
func suitsStream(ctx context.Context, call *keyCall) bool {
	if read, ok := call.req.(*pb.RangeRequest); ok && len(read.RangeEnd) > 0 {
		return false
	}
	if len(call.opts) > 0 || call.isWrite() && call.requestID == "" {
		return false
	}
	own, _ := metadata.FromOutgoingContext(ctx)
	return len(own) == 0
}

func (p *pipeline) invoke(ctx context.Context, call *keyCall) error {
	if p.paused.Load() || !suitsStream(ctx, call) {
		return errNotSent
	}
	s := p.stream.Load()
	if s == nil {
		if p.calls.Add(1) == busyCalls {
			go p.run()
		}
		return errNotSent
	}
	token, ok := p.login.current()
	if !ok {
		return errNotSent // a unary call logs in
	}
	err := s.invoke(ctx, call, token.textOrEmpty())
	if err != errNotSent {
		p.login.note(token, err)
	}
	if call.received > largeResponse && !p.paused.Swap(true) {
		time.AfterFunc(largePause, func() { p.paused.Store(false) })
	}
	return err
}

// run opens no further stream after one has failed, or if the server has none.
func (p *pipeline) run() {
	s, err := openCallStream(p.conn)
	if err != nil {
		return
	}
	p.stream.Store(s)
	wasIdle := s.run()
	p.stream.Store(nil)
	if wasIdle {
		p.calls.Store(0)
	}
}
