package kvd

// A client whose settings come from a context of kvctl. It has no etcd client: that could not follow
// a changed context, and would keep a connection to every endpoint.

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
)

const anyTarget = "passthrough:///kvd"

// Connect returns a client with the endpoints, TLS files and user of a context that "kvctl login" or
// "kvctl context set" has stored. A name with a slash is a directory from "kvctl login --dir", and an
// empty name selects the context that kvctl would use now. The context and its files are read again
// for each connection; while they cannot be used, their previous content applies. Connect itself does
// not wait for the cluster.
func Connect(name string) (*Client, error) {
	s, err := openContext(name)
	if err != nil {
		return nil, err
	}
	c := newClient(context.Background(), s)
	c.members.recovery = readRecovery(s.recoveryFile, s.current.Load().urls)
	// clientv3 3.6 needs a real ClientConn. This one never connects, because its interceptors do the work.
	conn, err := grpc.NewClient(anyTarget, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithUnaryInterceptor(c.invokePlain), grpc.WithStreamInterceptor(c.openPlain))
	if err != nil {
		c.cancel()
		return nil, fmt.Errorf("kvd: %w", err)
	}
	context.AfterFunc(c.open, func() { _ = conn.Close() })
	c.plain = pb.NewKVClient(conn)
	c.KV = c.newKV(nil)
	return c, nil
}

type contextSettings struct {
	storedContext
	urls   []string
	files  *tlsFiles
	secret string // the user's password
}

type contextSource struct {
	contextLocation
	current atomic.Pointer[contextSettings]
	token   atomic.Pointer[authToken]

	reloading sync.Mutex
	trouble   string // the last error that was logged
}

func openContext(name string) (*contextSource, error) {
	location, err := locateContext(name)
	if err != nil {
		return nil, fmt.Errorf("kvd: %w%s", err, loginRemedy)
	}
	s := &contextSource{contextLocation: location}
	first, err := s.read(&contextSettings{})
	if err != nil {
		return nil, fmt.Errorf("kvd: context %q: %w%s", s.name, err, s.remedy)
	}
	s.current.Store(first)
	return s, nil
}

// read keeps the previous tlsFiles for the same paths, and with them their last usable content.
func (s *contextSource) read(previous *contextSettings) (next *contextSettings, err error) {
	next = &contextSettings{files: previous.files}
	if next.storedContext, err = s.load(); err != nil {
		return nil, err
	}
	if next.urls, err = parseEndpoints(next.Endpoints, next.wantsTLS()); err != nil {
		return nil, err
	}
	if next.secret, err = next.password(); err != nil {
		return nil, err
	}
	if next.files == nil || next.CA != previous.CA || next.Cert != previous.Cert || next.Key != previous.Key {
		next.files, err = openTLSFiles(next.CA, next.Cert, next.Key)
	}
	return next, err
}

func (s *contextSource) reload() *contextSettings {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	if next, err := s.read(s.current.Load()); err == nil {
		s.trouble = ""
		s.current.Store(next)
	} else if err.Error() != s.trouble {
		s.trouble = err.Error()
		logLater(slog.LevelWarn, "kvd: using the previously loaded context", "context", s.name, "error", err)
	}
	return s.current.Load()
}

func (s *contextSource) endpoints() ([]string, bool) {
	current := s.current.Load()
	return current.urls, current.Fixed
}

func (s *contextSource) hasPassword() bool { return s.current.Load().User != "" }

func (s *contextSource) credentials() (string, string) {
	current := s.reload()
	return current.User, current.secret
}

func (s *contextSource) dial(url string, auth *memberAuth) (*grpc.ClientConn, error) {
	to, err := parseEndpoint(url, false)
	if err != nil {
		return nil, err
	}
	var security credentials.TransportCredentials = s.reload().files
	if !to.tls {
		security = insecure.NewCredentials()
	}
	login := tokenLogin{s, auth}
	return grpc.NewClient(anyTarget, grpc.WithAuthority(to.authority()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, to.network, to.address)
		}),
		grpc.WithTransportCredentials(security), grpc.WithUnaryInterceptor(login.unary),
		grpc.WithStreamInterceptor(login.stream))
}

// invokePlain and openPlain serve the KV methods that the package does not implement itself. They
// repeat only a call that was not applied.
func (c *Client) invokePlain(ctx context.Context, method string, req, res any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption) error {
	return c.retry(ctx, laneCalls, anyPatience, func(a *attempt) error {
		var reached peer.Peer // stays empty if the request was not sent
		err := a.invoke(a.unlimited, method, req, res, grpc.Peer(&reached))
		if err != nil && classify(err) == kindInterrupted && reached.Addr != nil {
			return fmt.Errorf("%w: %w", ErrUnknownOutcome, failure{kindRejected, statusOf(err).Message()})
		}
		return err
	})
}

func (c *Client) openPlain(ctx context.Context, desc *grpc.StreamDesc, _ *grpc.ClientConn, method string, _ grpc.Streamer, _ ...grpc.CallOption) (stream grpc.ClientStream, err error) {
	err = c.retry(ctx, laneWatches, anyPatience, func(a *attempt) (err error) {
		ctx, cancel := either(ctx, a.ended)
		if stream, err = a.link.conn.NewStream(ctx, desc, method, anySize); err != nil {
			cancel()
			return err
		}
		c.share(a.link)
		context.AfterFunc(stream.Context(), func() {
			cancel()
			c.release(a.link)
		})
		return nil
	})
	return stream, err
}
