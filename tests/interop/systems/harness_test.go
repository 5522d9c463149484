// The Go side of harness.py, which starts the members and copies this file into each test module.
package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

const patience = 2 * time.Minute

func pki(name string) string {
	return filepath.Join(os.Getenv("PKI"), name)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// killLeader returns as soon as kvd's leader is dead, so the next requests meet the election.
func killLeader(t *testing.T) {
	t.Helper()
	fmt.Println("kill the leader")
	_, err := fmt.Scanln(new(string))
	check(t, err)
}

// eventually repeats an attempt until it succeeds.
func eventually(t *testing.T, attempt func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		err := attempt()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("still failing after %v: %v", patience, err)
		}
	}
}

func receive[T any](t *testing.T, what string, channel <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-channel:
	case <-time.After(patience):
		t.Fatalf("no %s within %v", what, patience)
	}
	return value
}
