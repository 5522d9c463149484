package kvd

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

type item struct {
	id, method, timeoutMs uint64
	request               []byte
	requestID             string
}

// streamMember is a model of a member with the stream. A get returns its key as the value.
type streamMember struct {
	url                      string
	advertised               []string // by the members 1, 2 and so on; this is member 1
	maxCalls                 uint64
	isOld, lacksIDs          bool
	fault                    func(it item, applied bool) error // ends the stream; errIgnore drops the item
	streams, streamed, unary atomic.Int32
	openStreams, canceled    atomic.Int32

	mu      sync.Mutex
	ids     map[string]bool
	applied map[string]int // puts, by value
}

var errIgnore = errors.New("ignore the item")

func (m *streamMember) start(t *testing.T) *streamMember {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	m.url, m.ids, m.applied = "http://"+listener.Addr().String(), map[string]bool{}, map[string]int{}
	if m.maxCalls == 0 {
		m.maxCalls = 100
	}
	server := grpc.NewServer(grpc.ForceServerCodecV2(rawCodec{}), grpc.UnknownServiceHandler(m.serve))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	storeContext(t, newContextsFile(t), fields{"endpoints": m.url})
	return m
}

func marshal(m any) []byte {
	encoded, _ := proto.Marshal(messageOf(m))
	return encoded
}

func (m *streamMember) apply(method string, request []byte, requestID string) []byte {
	if method == rangeMethod {
		var req pb.RangeRequest
		_ = proto.Unmarshal(request, messageOf(&req))
		if string(req.Key) == "large" {
			req.Key = make([]byte, largeResponse)
		}
		return marshal(&pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Value: req.Key}}})
	}
	var req pb.PutRequest
	_ = proto.Unmarshal(request, messageOf(&req))
	m.mu.Lock()
	defer m.mu.Unlock()
	if requestID == "" || !m.ids[requestID] {
		m.ids[requestID] = true
		m.applied[string(req.Value)]++
	}
	return nil
}

func (m *streamMember) serve(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	if method == pipelineMethod {
		return m.servePipeline(stream)
	}
	var request, response []byte
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	switch {
	case method == newRequestID && !m.lacksIDs:
		response = marshal(wrapperspb.String("base"))
	case method == memberList:
		listed := &pb.MemberListResponse{Header: &pb.ResponseHeader{MemberId: 1}}
		for i, url := range m.advertised {
			listed.Members = append(listed.Members, &pb.Member{ID: uint64(i + 1), IsLearner: true,
				ClientURLs: []string{strings.Replace(url, "OWN", m.url, 1)}})
		}
		response = marshal(listed)
	case method == rangeMethod || method == putMethod:
		m.unary.Add(1)
		response = m.apply(method, request, strings.Join(metadata.ValueFromIncomingContext(stream.Context(), "kvd-request-id"), ""))
	default:
		return status.Error(codes.Unimplemented, "unknown method")
	}
	return stream.SendMsg(&response)
}

func decodeItems(message []byte) (items []item) {
	_ = eachField(message, func(_ protowire.Number, _ uint64, fields []byte) error {
		var numbers [8]uint64
		var texts [8][]byte
		_ = eachField(fields, func(field protowire.Number, number uint64, bytes []byte) error {
			numbers[field], texts[field] = number, bytes
			return nil
		})
		items = append(items, item{numbers[1], numbers[2], numbers[4], texts[3], string(texts[6])})
		return nil
	})
	return items
}

// encodeReplies splits a response into two parts.
func encodeReplies(id uint64, response []byte, code codes.Code) []byte {
	whole := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(response))), response...)
	cut := rand.N(len(whole))
	first := appendBytes(appendNumber(nil, 1, id), 2, whole[:cut])
	last := appendNumber(appendNumber(appendBytes(appendNumber(nil, 1, id), 2, whole[cut:]), 3, 1), 4, uint64(code))
	return appendBytes(appendBytes(nil, 1, first), 1, last)
}

func (m *streamMember) servePipeline(stream grpc.ServerStream) error {
	if m.streams.Add(1); m.isOld {
		return status.Error(codes.Unimplemented, "unknown service")
	}
	m.openStreams.Add(1)
	defer m.openStreams.Add(-1)
	first := appendNumber(nil, 2, m.maxCalls)
	err := stream.SendMsg(&first)
	for err == nil {
		var message, replies []byte
		if err = stream.RecvMsg(&message); err != nil {
			break
		}
		for _, it := range decodeItems(message) {
			reply, err := m.serveItem(it)
			if err != nil && err != errIgnore {
				return err
			}
			replies = append(reply, replies...) // in another order
		}
		err = stream.SendMsg(&replies)
	}
	return err
}

func (m *streamMember) serveItem(it item) ([]byte, error) {
	fault := m.fault
	if fault == nil {
		fault = func(item, bool) error { return nil }
	}
	if it.id >= m.maxCalls {
		panic("the client exceeded the limit")
	}
	if it.method == 0 {
		m.canceled.Add(1)
	} else {
		m.streamed.Add(1)
	}
	if err := fault(it, false); err != nil {
		return nil, err
	}
	if it.method == 0 {
		return encodeReplies(it.id, nil, codes.Canceled), nil
	}
	response := m.apply(map[uint64]string{1: rangeMethod, 2: putMethod}[it.method], it.request, it.requestID)
	if err := fault(it, true); err != nil {
		return nil, err
	}
	return encodeReplies(it.id, response, codes.OK), nil
}

func mustGet(t *testing.T, ctx context.Context, c *Client, key string, opts ...clientv3.OpOption) {
	t.Helper()
	if res, err := c.Get(ctx, key, opts...); err != nil || string(res.Kvs[0].Value) != key {
		t.Errorf("get of %.20q: %v, %v", key, res, err)
	}
}

func awaitStream(t *testing.T, m *streamMember, c *Client) {
	before := m.streamed.Load()
	eventually(t, "a call uses the stream", func() bool {
		mustGet(t, limited(t), c, "key")
		return m.streamed.Load() > before
	})
}

var direct = []string{"OWN"}

// The stream breaks before and after writes are applied, with any status.
func TestABrokenStreamAppliesNoWriteTwice(t *testing.T) {
	ends := []error{rpctypes.ErrGRPCNoLeader, rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCRequestTooManyRequests,
		status.Error(codes.Unimplemented, "kvd: no"), status.Error(codes.NotFound, "no"), errors.New("plain")}
	var breaks atomic.Int32
	m := (&streamMember{advertised: direct, maxCalls: 8, fault: func(it item, applied bool) error {
		if rand.N(60) > 0 {
			return nil
		}
		breaks.Add(1)
		return ends[rand.N(len(ends))]
	}}).start(t)
	captureLogs(t)
	var group sync.WaitGroup
	var acknowledged atomic.Int32
	for client := range 8 {
		c := mustConnect(t)
		for writer := range 12 {
			group.Go(func() {
				for ctx, n := limited(t), 0; breaks.Load() < 60 && ctx.Err() == nil; n++ {
					value := fmt.Sprint(client, "-", writer, "-", n)
					if _, err := c.Put(ctx, "key", value); err != nil {
						t.Error(err)
						return
					}
					acknowledged.Add(1)
					mustGet(t, ctx, c, value)
				}
			})
		}
	}
	group.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	for value, times := range m.applied {
		if times != 1 {
			t.Errorf("%s was applied %d times", value, times)
		}
	}
	if len(m.applied) != int(acknowledged.Load()) || breaks.Load() < 60 {
		t.Error(len(m.applied), "applied,", acknowledged.Load(), "acknowledged,", breaks.Load(), "breaks")
	}
}

func TestCallsThatAnItemCannotExpressStayUnary(t *testing.T) {
	m := (&streamMember{advertised: direct}).start(t)
	c := mustConnect(t)
	awaitStream(t, m, c)
	streamed, unary := m.streamed.Load(), m.unary.Load()
	mustGet(t, limited(t), c, "listing", clientv3.WithPrefix())
	mustGet(t, limited(t), c, strings.Repeat("k", maxItem))
	mustGet(t, metadata.AppendToOutgoingContext(limited(t), "traceparent", "x"), c, "traced")
	check(t, c.read(limited(t), &pb.RangeRequest{Key: []byte("k")}, &pb.RangeResponse{}, anySize))
	if m.streamed.Load() != streamed || m.unary.Load() != unary+4 {
		t.Error(m.streamed.Load()-streamed, "calls used the stream")
	}
}

func TestCallsAreUnaryAfterALargeResponse(t *testing.T) {
	m := (&streamMember{advertised: direct}).start(t)
	c := mustConnect(t)
	awaitStream(t, m, c)
	streamed, began := m.streamed.Load(), time.Now()
	for range 3 {
		res, err := c.Get(limited(t), "large")
		if check(t, err); len(res.Kvs[0].Value) != largeResponse {
			t.Fatal("the value has", len(res.Kvs[0].Value), "bytes")
		}
	}
	if n := m.streamed.Load() - streamed; n < 1 || n > 1+int32(time.Since(began)/largePause) {
		t.Error(n, "calls used the stream")
	}
}

func TestOnlyAClientFromConnectUsesTheStreamAndOnlyToAMembersOwnURL(t *testing.T) {
	for name, m := range map[string]*streamMember{
		"a proxy":         {advertised: []string{"http://127.0.0.1:1"}},
		"another member":  {advertised: []string{"http://127.0.0.1:1", "OWN"}},
		"a load balancer": {advertised: []string{"OWN", "OWN"}},
		"no request IDs":  {advertised: direct, lacksIDs: true},
		"New":             {advertised: direct},
		"an older member": {advertised: direct, isOld: true},
	} {
		t.Run(name, func(t *testing.T) {
			m.start(t)
			c := mustConnect(t)
			if name == "New" {
				etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{m.url}})
				check(t, err)
				defer etcd.Close()
				c = New(etcd)
			}
			for range 100 {
				_, err := c.Put(limited(t), "key", "value")
				check(t, err)
			}
			if m.isOld {
				eventually(t, "the client has asked", func() bool { return m.streams.Load() == 1 })
			} else if m.streams.Load() != 0 {
				t.Error("the client has opened a stream")
			}
			if m.unary.Load() != 100 {
				t.Error(m.unary.Load(), "unary calls")
			}
		})
	}
}

func TestAStuckStreamGetsNoCallsAfterOneHasGivenUp(t *testing.T) {
	var stuck atomic.Bool
	var timeoutMs atomic.Uint64
	m := (&streamMember{advertised: direct, fault: func(it item, _ bool) error {
		if stuck.Load() {
			timeoutMs.CompareAndSwap(0, it.timeoutMs)
			return errIgnore
		}
		return nil
	}}).start(t)
	c := mustConnect(t)
	awaitStream(t, m, c)
	stuck.Store(true)
	ctx, cancel := context.WithCancel(limited(t))
	go func() {
		eventually(t, "the member has the write", func() bool { return timeoutMs.Load() > 0 })
		cancel()
	}()
	if _, err := c.Put(ctx, "key", "value"); !errors.Is(err, ErrUnknownOutcome) {
		t.Error(err)
	}
	eventually(t, "the member has the cancellation", func() bool { return m.canceled.Load() == 1 })
	streamed := m.streamed.Load()
	mustGet(t, limited(t), c, "key")
	if m.streamed.Load() != streamed || timeoutMs.Load() > 60_000 {
		t.Error("the call used the stream, or the timeout was", timeoutMs.Load())
	}
}

func TestACanceledCallFreesItsID(t *testing.T) {
	cancels := make(chan context.CancelFunc, 1)
	m := (&streamMember{advertised: direct, maxCalls: 1, fault: func(item, bool) error {
		select {
		case cancel := <-cancels:
			cancel()
			return errIgnore
		default:
			return nil
		}
	}}).start(t)
	c := mustConnect(t)
	for range 3 {
		awaitStream(t, m, c)
		ctx, cancel := context.WithCancel(limited(t))
		cancels <- cancel
		if _, err := c.Get(ctx, "key"); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	if awaitStream(t, m, c); m.streams.Load() != 1 {
		t.Error(m.streams.Load(), "streams")
	}
}

func TestAnIdleStreamIsClosedAndOpenedAgain(t *testing.T) {
	m := (&streamMember{advertised: direct}).start(t)
	c := mustConnect(t)
	awaitStream(t, m, c)
	_, l, err := c.pick(laneCalls)
	check(t, err)
	s := l.pipeline.stream.Load()
	if s.endIfIdle(); s.ended.Err() != nil {
		t.Fatal("a stream in use was closed")
	}
	s.endIfIdle()
	eventually(t, "the member has no stream", func() bool { return m.openStreams.Load() == 0 })
	awaitStream(t, m, c)
}

func FuzzReplies(f *testing.F) {
	f.Add(encodeReplies(1, marshal(&pb.RangeResponse{Count: 1}), codes.OK))
	f.Add(encodeReplies(7, nil, codes.Canceled))
	f.Add([]byte("\x0a\x7f"))
	f.Fuzz(func(t *testing.T, message []byte) {
		call := &streamCall{done: make(chan error, 1)}
		s := &callStream{byID: []*streamCall{nil, call}, open: 1, free: make(chan uint32, 2)}
		_ = s.receive(message)
		if len(call.done) != len(s.free) || s.open != 1-len(s.free) {
			t.Fatal("the call's ID and its end disagree")
		}
		_ = decodeResponse(call.response, &pb.RangeResponse{})
	})
}

func TestATruncatedResponseIsAnError(t *testing.T) {
	if err := decodeResponse([]byte("\x00\x00\x00\x00\x04\x20\x01"), &pb.RangeResponse{}); classify(err) != kindInterrupted {
		t.Error(err)
	}
}
