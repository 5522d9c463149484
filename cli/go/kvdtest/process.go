package kvdtest

// The member's process.

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

const clientSocket = "/client.sock"

// startProcess returns a context that ends when the process does. Its cause has the server log.
func startProcess(t testing.TB, dir string) context.Context {
	t.Helper()
	program, err := exec.LookPath("kvd")
	if err != nil {
		t.Fatalf("kvdtest: %v; install kvd, or add its directory to PATH", err)
	}
	client, peer := "unix://"+dir+clientSocket, "unix://"+dir+"/peer.sock"
	// Unlike t.Context, this one outlasts the test's own cleanup functions.
	wanted, kill := context.WithCancel(context.Background())
	command := exec.CommandContext(wanted, program, "--name", "test", "--data-dir", dir+"/data",
		"--listen-client-urls", client, "--advertise-client-urls", client,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer)
	// These variables may name the configuration of a real member.
	command.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "KVD_") || strings.HasPrefix(entry, "ETCD_") || strings.HasPrefix(entry, "NOTIFY_SOCKET=")
	})
	command.SysProcAttr = killedWithParent()
	command.WaitDelay = time.Second // a wrapper script's child may keep the output open
	running, exited := context.WithCancelCause(context.Background())
	go func() {
		runtime.LockOSThread() // to Linux, the parent is this thread
		defer runtime.UnlockOSThread()
		log, err := command.CombinedOutput()
		exited(fmt.Errorf("%s has exited (%v):\n%s", program, err, log))
	}()
	t.Cleanup(func() {
		kill()
		<-running.Done()
	})
	return running
}

// awaitSocket avoids gRPC's pause of a second after a failed connection.
func awaitSocket(ctx context.Context, path string) error {
	for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		if conn, err := net.Dial("unix", path); err == nil {
			return conn.Close()
		}
	}
	return fmt.Errorf("the member did not start: %w", context.Cause(ctx))
}
