package kvd

// The settings of a context for etcd's own client.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// EtcdConfig returns the argument of clientv3.New for the context or login directory that Connect
// would select. The etcd client reads the TLS files again for each connection, but keeps the endpoints
// and the password. The caller may change any field, but must only append to DialOptions.
func EtcdConfig(name string) (clientv3.Config, error) {
	s, err := openContext(name)
	if err != nil {
		return clientv3.Config{}, err
	}
	current := s.current.Load()
	// Without pings, the etcd client would keep sending calls to a member that has stopped responding.
	config := clientv3.Config{Endpoints: current.urls, Username: current.User, Password: current.secret,
		DialTimeout: 10 * time.Second, DialKeepAliveTime: 30 * time.Second, DialKeepAliveTimeout: 10 * time.Second}
	secure := usesTLS(current.urls[0])
	if slices.ContainsFunc(current.urls, func(url string) bool { return usesTLS(url) != secure }) {
		return clientv3.Config{}, fmt.Errorf("kvd: context %q: an etcd client cannot mix endpoints with and without TLS", s.name)
	}
	if secure {
		config.DialOptions = []grpc.DialOption{grpc.WithTransportCredentials(current.files)}
	}
	return config, nil
}

func usesTLS(url string) bool {
	return strings.HasPrefix(url, "https:") || strings.HasPrefix(url, "unixs:")
}
