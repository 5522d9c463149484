// Package kvdtest runs a private kvd member for a test.
//
//	member := kvdtest.Start(t)
//	_, err := member.Client.Put(t.Context(), "/app/mode", "fast")
package kvdtest

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"kvd.invalid/kvd.git/cli/go/kvd"
)

const startLimit = time.Minute

// Member is an empty cluster of one, without TLS or authentication.
type Member struct {
	Endpoint string // the URL of a Unix socket that only this user can reach
	Client   *kvd.Client
	Etcd     *clientv3.Client
}

// Start runs the program kvd from PATH, and returns when it serves requests. It fails the test if kvd
// is not installed or does not start. The end of the test closes the clients, stops the member and
// deletes its data. Parallel tests can each start their own.
func Start(t testing.TB) *Member {
	t.Helper()
	// The paths of t.TempDir and TMPDIR can be too long for a socket.
	dir, err := os.MkdirTemp("/tmp", "kvdtest-")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	running := startProcess(t, dir)
	ctx, cancel := context.WithTimeout(running, startLimit)
	defer cancel()

	m := &Member{Endpoint: "unix://" + dir + clientSocket}
	check(t, awaitSocket(ctx, dir+clientSocket))
	m.Etcd, err = clientv3.New(clientv3.Config{Endpoints: []string{m.Endpoint}})
	check(t, err)
	t.Cleanup(func() { _ = m.Etcd.Close() })
	m.Client = kvd.New(m.Etcd)
	t.Cleanup(func() { _ = m.Client.Close() })
	if _, err = m.Client.Get(ctx, "ready"); err != nil {
		check(t, context.Cause(ctx))
		check(t, err)
	}
	return m
}

// Setenv makes the member the current context until the test ends, for kvd.Connect("") and for child
// processes such as kvctl. Like t.Setenv, it cannot be used in a parallel test.
func (m *Member) Setenv(t testing.TB) {
	t.Helper()
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "KVCTL_") || strings.HasPrefix(name, "ETCDCTL_") {
			t.Setenv(name, "") // restores it after the test
			check(t, os.Unsetenv(name))
		}
	}
	type object = map[string]any
	text, err := json.Marshal(object{"current": "test", "contexts": object{"test": object{"endpoints": m.Endpoint}}})
	check(t, err)
	path := filepath.Join(t.TempDir(), "contexts.json")
	check(t, os.WriteFile(path, text, 0o600))
	t.Setenv("KVCTL_CONTEXTS_FILE", path)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("kvdtest: %v", err)
	}
}
