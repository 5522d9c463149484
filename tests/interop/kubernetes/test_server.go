// Package testserver stands in for the package of that name in k8s.io/apiserver, which
// embeds etcd. It starts a kvd process instead, so that the storage tests of Kubernetes run
// against kvd unchanged. tests/interop/kubernetes/run puts this file in place.
package testserver

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

const startTimeout = 2 * time.Minute

// NewTestConfig returns the settings that a test may change before RunEtcd. The tests use
// two: WatchProgressNotifyInterval and QuotaBackendBytes.
func NewTestConfig(testing.TB) *embed.Config {
	return &embed.Config{}
}

// RunEtcd starts the program $SERVER as a one-member cluster that lasts until the test ends,
// and returns a client that records its reads, as the tests require. config may be nil.
func RunEtcd(t testing.TB, config *embed.Config) *kubernetes.Client {
	t.Helper()
	address := reserveAddress(t)
	startMember(t, address, config)
	awaitListener(t, address)

	client, err := kubernetes.New(clientv3.Config{
		Endpoints: []string{"http://" + address},
		Logger:    zap.NewNop(),
	})
	check(t, err)
	t.Cleanup(func() { client.Close() })
	awaitLeader(t, client)

	lists := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.Kubernetes, client.KV = lists, storagetesting.NewKVRecorder(client.KV, lists)
	return client
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// reserveAddress binds a loopback port without listening on it. The kernel then gives the
// port to no other process, while a server that sets SO_REUSEADDR can still bind it.
func reserveAddress(t testing.TB) string {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(t, err)
	t.Cleanup(func() { syscall.Close(fd) })
	check(t, syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	check(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	bound, err := syscall.Getsockname(fd)
	check(t, err)
	return fmt.Sprintf("127.0.0.1:%d", bound.(*syscall.SockaddrInet4).Port)
}

func startMember(t testing.TB, address string, config *embed.Config) {
	directory := t.TempDir()
	peerURL := "http://" + reserveAddress(t)
	member := exec.Command(os.Getenv("SERVER"),
		"--name=m1", "--data-dir="+filepath.Join(directory, "data"),
		"--listen-client-urls=http://"+address, "--advertise-client-urls=http://"+address,
		"--listen-peer-urls="+peerURL, "--initial-advertise-peer-urls="+peerURL,
		"--initial-cluster=m1="+peerURL,
		"--auto-compaction-retention=0")
	if config != nil && config.WatchProgressNotifyInterval != 0 {
		member.Args = append(member.Args,
			"--watch-progress-notify-interval="+config.WatchProgressNotifyInterval.String())
	}
	if config != nil && config.QuotaBackendBytes != 0 {
		member.Args = append(member.Args,
			fmt.Sprintf("--quota-backend-bytes=%d", config.QuotaBackendBytes))
	}

	log, err := os.Create(filepath.Join(directory, "log"))
	check(t, err)
	defer log.Close()
	member.Stdout, member.Stderr = log, log
	// A test binary that panics or times out runs no cleanup functions.
	member.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, member.Start())
	t.Cleanup(func() {
		member.Process.Signal(syscall.SIGTERM)
		if err := member.Wait(); err != nil {
			t.Errorf("the member did not stop cleanly: %v", err)
		}
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("server log:\n%s", text)
		}
	})
}

// awaitListener spares the client a refused connection, after which gRPC waits a second.
func awaitListener(t testing.TB, address string) {
	for deadline := time.Now().Add(startTimeout); ; time.Sleep(5 * time.Millisecond) {
		connection, err := net.Dial("tcp", address)
		if err == nil {
			connection.Close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the member does not listen: %v", err)
		}
	}
}

// awaitLeader returns once a linearizable read succeeds.
func awaitLeader(t testing.TB, client *kubernetes.Client) {
	limit, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	_, err := client.KV.Get(limit, "ready")
	check(t, err)
}
