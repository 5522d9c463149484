// go-micro's etcd registry on three members. It authenticates with a client certificate: with a
// password, its etcd 3.3 client does not log in again when a lease renewal finds the auth token
// invalid, as it is on a restarted member.
package interop

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/micro/go-micro/v2/registry"
	"github.com/micro/go-micro/v2/registry/etcd"
)

const ttl = 15 * time.Second

func connect(t *testing.T) registry.Registry {
	certificate, err := tls.LoadX509KeyPair(pki("micro.crt"), pki("micro.key"))
	check(t, err)
	authority, err := os.ReadFile(pki("ca.crt"))
	check(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	return etcd.NewRegistry(registry.Addrs(strings.Split(os.Getenv("ENDPOINTS"), ",")...),
		registry.TLSConfig(config))
}

func service(node string) *registry.Service {
	return &registry.Service{Name: "shop", Version: "1",
		Nodes: []*registry.Node{{Id: node, Address: node + ".invalid:80"}}}
}

// register adds the nodes or renews their leases, as a go-micro server does periodically.
func register(t *testing.T, servers registry.Registry, nodes ...string) {
	for _, node := range nodes {
		eventually(t, func() error { return servers.Register(service(node), registry.RegisterTTL(ttl)) })
	}
}

// watch reports each change as "ACTION NODE". It omits updates, which a repeated write causes.
func watch(t *testing.T, client registry.Registry) chan string {
	watcher, err := client.Watch(registry.WatchService("shop"))
	check(t, err)
	t.Cleanup(watcher.Stop)
	events := make(chan string, 100)
	go func() {
		for {
			result, err := watcher.Next()
			if err != nil {
				events <- err.Error()
				return
			}
			if result.Action != "update" {
				events <- result.Action + " " + result.Service.Nodes[0].Id
			}
		}
	}()
	return events
}

func expect(t *testing.T, events chan string, wanted string) {
	t.Helper()
	if event := receive(t, wanted, events); event != wanted {
		t.Fatalf("the watch delivered %q instead of %q", event, wanted)
	}
}

// awaitNodes must wait because go-micro's lookups are serializable reads.
func awaitNodes(t *testing.T, client registry.Registry, wanted []string) {
	eventually(t, func() error {
		services, err := client.GetService("shop")
		if err != nil {
			return err
		}
		var found []string
		for _, node := range services[0].Nodes {
			found = append(found, strings.TrimSuffix(node.Address, ".invalid:80"))
		}
		if !slices.Equal(found, wanted) {
			return fmt.Errorf("the nodes are %v instead of %v", found, wanted)
		}
		return nil
	})
}

func TestLeaderKills(t *testing.T) {
	servers, client := connect(t), connect(t)
	events := watch(t, client)
	live := []string{"a"}
	register(t, servers, live...)
	expect(t, events, "create a")

	for _, node := range []string{"b", "c", "d"} {
		killLeader(t)
		live = append(live, node)
		register(t, servers, live...)
		expect(t, events, "create "+node)
		awaitNodes(t, client, live)
	}

	// Node a stops renewing, as if it had crashed. It alone expires, and not early.
	renewed := time.Now()
	register(t, servers, live...)
	live = live[1:]
	killLeader(t)
	for len(events) == 0 && time.Since(renewed) < patience {
		register(t, servers, live...)
		time.Sleep(200 * time.Millisecond)
	}
	expect(t, events, "delete a")
	if elapsed := time.Since(renewed); elapsed < ttl {
		t.Fatalf("node a expired after %v, before its TTL of %v", elapsed, ttl)
	}
	awaitNodes(t, client, live)

	check(t, servers.Deregister(service("b")))
	expect(t, events, "delete b")
	awaitNodes(t, client, live[1:])
}
