package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"kvd.invalid/kvd.git/cli/go/kvd"
)

// kvdClient always takes its locks through kvd's package.
type kvdClient struct {
	keyCalls
	own     *kvd.Client      // with plain clientv3, nil until a lock needs it
	etcd    *clientv3.Client // nil after Connect
	session *kvd.Session
	cancel  context.CancelFunc // after Connect
}

var kvdDialers = map[string]dialer{
	"connect": func(address string) client {
		own := must(kvd.Connect(address))
		// clientv3's calls also get a context that can be canceled.
		ctx, cancel := context.WithCancel(context.Background())
		return &kvdClient{keyCalls: keyCalls{own, ctx}, own: own, cancel: cancel}
	},
	"new": func(address string) client {
		etcd := dialEtcd(address)
		own := kvd.New(etcd)
		return &kvdClient{keyCalls: keyCalls{own, etcd.Ctx()}, own: own, etcd: etcd}
	},
	"clientv3": func(address string) client {
		etcd := dialEtcd(address)
		return &kvdClient{keyCalls: keyCalls{etcd, etcd.Ctx()}, etcd: etcd}
	},
}

// startKvd returns a column for each client in a list with commas.
func startKvd(name, program, clients string) (columns []column) {
	for kind := range strings.SplitSeq(clients, ",") {
		if kvdDialers[kind] == nil {
			log.Fatalf("%s: unknown client %q; use connect, new or clientv3", name, kind)
		}
		columns = append(columns, column{name: name + "/" + kind, dial: kvdDialers[kind]})
	}
	c := startCluster(name+"/clientv3", etcdAPI{program})
	for i := range columns {
		columns[i].cluster = c
	}
	return columns
}

// storeContexts gives kvd.Connect a context for each member, which is named after its address.
func storeContexts(clusters []*cluster) {
	contexts := map[string]any{}
	for _, c := range clusters {
		for i := range size {
			contexts[c.endpoint(i)] = map[string]any{
				"endpoints": "http://" + c.endpoint(i), "fixed-endpoints": true}
		}
	}
	path := filepath.Join(clusters[0].directory, "contexts.json")
	check(os.WriteFile(path, must(json.Marshal(map[string]any{"contexts": contexts})), 0o600))
	check(os.Setenv("KVCTL_CONTEXTS_FILE", path))
}

func (c *kvdClient) mutex(name string) func() (func() error, error) {
	if c.own == nil {
		c.own = kvd.New(c.etcd)
	}
	c.session = must(c.own.NewSession(c.ctx, kvd.TTL(sessionTTL)))
	return func() (func() error, error) {
		lock, err := c.session.Lock(c.ctx, name)
		return func() error { return lock.Unlock() }, err
	}
}

func (c *kvdClient) close() {
	if c.session != nil {
		check(c.session.Close())
	}
	if c.own != nil {
		c.own.Close()
	}
	if c.etcd != nil {
		c.etcd.Close()
	} else {
		c.cancel()
	}
}
