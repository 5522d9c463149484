package kvdtest

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

func TestMembersAreSeparateAndCleanedUp(t *testing.T) {
	t.Setenv("KVD_CONFIG_FILE", "/no/such/file")
	var socket string
	var conn net.Conn
	t.Run("members", func(t *testing.T) {
		for _, m := range []*Member{Start(t), Start(t)} {
			lock, err := m.Client.TryLock(t.Context(), "job/") // needs the current cluster version
			check(t, err)
			t.Cleanup(func() { check(t, lock.Unlock()) })
			socket = strings.TrimPrefix(m.Endpoint, "unix://")
		}
		var err error
		conn, err = net.Dial("unix", socket)
		check(t, err)
	})
	if _, err := os.Stat(filepath.Dir(socket)); !errors.Is(err, fs.ErrNotExist) {
		t.Fatal("the directory remains:", err)
	}
	if t.Failed() {
		return
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("G")); err == nil {
		t.Fatal("the member still runs")
	}
}

func TestSetenvReplacesTheDevelopersContext(t *testing.T) {
	t.Setenv("KVCTL_CONTEXT", "/no/such/login")
	m := Start(t)
	m.Setenv(t)
	client, err := kvd.Connect("")
	check(t, err)
	defer client.Close()
	_, err = client.Put(t.Context(), "key", "value")
	check(t, err)
	if res, err := m.Etcd.Get(t.Context(), "key"); err != nil || res.Count != 1 {
		t.Fatal(res, err)
	}
}

// startInChild returns the output of a test that calls Start, and exits without a cleanup.
func startInChild(t *testing.T, path string) string {
	if os.Getenv("KVDTEST_CHILD") != "" {
		fmt.Print(Start(t).Endpoint)
		os.Exit(1)
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = []string{"KVDTEST_CHILD=1", "PATH=" + path}
	output, err := child.Output()
	if err == nil {
		t.Fatalf("the child has passed: %s", output)
	}
	return string(output)
}

func TestAFailedStartFailsTheTestWithTheReason(t *testing.T) {
	broken := t.TempDir()
	check(t, os.WriteFile(broken+"/kvd", []byte("#!/bin/sh\necho no space >&2; exit 1\n"), 0o700))
	for path, want := range map[string]string{t.TempDir(): "install kvd", broken: "no space"} {
		if output := startInChild(t, path); !strings.Contains(output, want) {
			t.Error(output)
		}
	}
}

func TestTheMemberDoesNotOutliveACrashedTest(t *testing.T) {
	socket, started := strings.CutPrefix(startInChild(t, os.Getenv("PATH")), "unix://")
	if !started {
		t.Fatal(socket)
	}
	defer os.RemoveAll(filepath.Dir(socket))
	for deadline := time.Now().Add(startLimit); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			return
		}
		conn.Close()
	}
	t.Fatal("the member still runs")
}
