package kvd

// Where a client gets its endpoints, TLS settings and user: from an etcd client, or from a context of
// kvctl (connect.go).

import (
	"reflect"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// source is safe for concurrent use. Only credentials and dial may block.
type source interface {
	// endpoints also reports whether the client must use no others.
	endpoints() (configured []string, fixed bool)
	hasPassword() bool
	credentials() (user, password string)
	// dial returns a connection that logs in through auth, and need not be established yet.
	dial(endpoint string, auth *memberAuth) (*grpc.ClientConn, error)
}

// endpoints returns the configured ones, and requires c.mu.
func (c *Client) endpoints() []string {
	configured, fixed := c.source.endpoints()
	if fixed {
		c.members.discovered, c.members.untried = nil, nil
	}
	return configured
}

type etcdSource struct {
	etcd   *clientv3.Client
	dialer *clientv3.Client // a copy from before the application could change the fields
}

func (s etcdSource) endpoints() ([]string, bool) { return s.etcd.Endpoints(), false }

func (s etcdSource) hasPassword() bool { return s.etcd.Username != "" }

func (s etcdSource) credentials() (string, string) { return s.etcd.Username, s.etcd.Password }

// dial replaces Auth, through which the interceptors of a connection log in. That of the application
// balances over all endpoints, including those that do not respond.
func (s etcdSource) dial(endpoint string, auth *memberAuth) (*grpc.ClientConn, error) {
	dialer := cloneClient(s.dialer)
	dialer.Auth = auth
	return dialer.Dial(endpoint)
}

// cloneClient avoids an assignment, which go vet rejects from clientv3 3.7 on because of the atomic
// pointer to the logger. The copy keeps the current logger, and shares the real locks by pointer.
func cloneClient(etcd *clientv3.Client) *clientv3.Client {
	clone := new(clientv3.Client)
	reflect.ValueOf(clone).Elem().Set(reflect.ValueOf(etcd).Elem())
	return clone
}
