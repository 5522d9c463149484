package kvd

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// fakeMember grants leases and answers reads. It counts its connections, and can delay their
// handshakes or refuse its calls.
type fakeMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedClusterServer
	net.Listener
	server *grpc.Server

	handshakes sync.RWMutex // they wait while it is locked
	accepted   atomic.Int32
	refusals   atomic.Int32 // the number of calls that it still refuses
	listed     atomic.Value // the URL of another member
	renewal    atomic.Pointer[metadata.MD]
	renewals   atomic.Pointer[chan heldRenewal] // if set, the test answers them
}

func startFake(t *testing.T) *fakeMember {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	m := &fakeMember{Listener: listener}
	m.server = grpc.NewServer(grpc.UnaryInterceptor(
		func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (any, error) {
			if m.refusals.Add(-1) >= 0 {
				return nil, rpctypes.ErrGRPCNoLeader
			}
			return serve(ctx, req)
		}))
	pb.RegisterKVServer(m.server, m)
	pb.RegisterLeaseServer(m.server, m)
	pb.RegisterClusterServer(m.server, m)
	go m.server.Serve(m)
	t.Cleanup(m.server.Stop)
	return m
}

func (m *fakeMember) url() string { return "http://" + m.Addr().String() }

type delayedConn struct {
	net.Conn
	gate *sync.RWMutex
}

func (c delayedConn) Write(text []byte) (int, error) {
	c.gate.RLock()
	defer c.gate.RUnlock()
	return c.Conn.Write(text)
}

func (m *fakeMember) Accept() (net.Conn, error) {
	conn, err := m.Listener.Accept()
	if err != nil {
		return nil, err
	}
	m.accepted.Add(1)
	return delayedConn{conn, &m.handshakes}, nil
}

func (m *fakeMember) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{}, nil
}

func (m *fakeMember) LeaseGrant(_ context.Context, req *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	return &pb.LeaseGrantResponse{ID: 1, TTL: req.TTL}, nil
}

func (m *fakeMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	url, _ := m.listed.Load().(string)
	return &pb.MemberListResponse{Members: []*pb.Member{{ID: 7, ClientURLs: []string{url}}}}, nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out until " + what)
		}
	}
}

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// newContextsFile returns the path of a file that does not exist yet, and clears kvctl's other variables.
func newContextsFile(t *testing.T) string {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "KVCTL_") || strings.HasPrefix(name, "ETCDCTL_") {
			t.Setenv(name, "")
		}
	}
	path := filepath.Join(t.TempDir(), "contexts.json")
	t.Setenv("KVCTL_CONTEXTS_FILE", path)
	return path
}

type fields = map[string]any

func writeJSON(t *testing.T, path string, content fields) {
	text, err := json.Marshal(content)
	check(t, err)
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, text, 0o600))
}

// storeContext makes "app" the current context.
func storeContext(t *testing.T, path string, app fields) {
	writeJSON(t, path, fields{"current": "app", "contexts": fields{"app": app, "other": fields{"endpoints": "other"}}})
}

func mustConnect(t *testing.T) *Client {
	c, err := Connect("")
	check(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func connectTo(t *testing.T, members ...*fakeMember) *Client {
	var urls []string
	for _, m := range members {
		urls = append(urls, m.url())
	}
	storeContext(t, newContextsFile(t), fields{"endpoints": strings.Join(urls, ",")})
	return mustConnect(t)
}

type logText struct {
	sync.Mutex
	text string
}

func (l *logText) Write(line []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	l.text += string(line)
	return len(line), nil
}

// captureLogs returns a function that waits for a text.
func captureLogs(t *testing.T) func(text string) {
	logs, previous := new(logText), slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(logs, nil)))
	t.Cleanup(func() { slog.SetDefault(previous) })
	return func(text string) {
		eventually(t, "the log has "+text, func() bool {
			logs.Lock()
			defer logs.Unlock()
			return strings.Contains(logs.text, text)
		})
	}
}

// listenAndClose returns a member that closes each connection at once.
func listenAndClose(t *testing.T) *fakeMember {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	m := &fakeMember{Listener: listener}
	go func() {
		for conn, err := m.Accept(); err == nil; conn, err = m.Accept() {
			_ = conn.Close()
		}
	}()
	return m
}
