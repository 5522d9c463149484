// Vitess' topology server on three members. Vitess authenticates with a client certificate.
package interop

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"vitess.io/vitess/go/vt/proto/topodata"
	"vitess.io/vitess/go/vt/topo"
	"vitess.io/vitess/go/vt/topo/etcd2topo"
	"vitess.io/vitess/go/vt/topo/test"
)

const lockTTL = 15 * time.Second

// secureFactory does what the options --topo-etcd-tls-* do in Vitess' programs.
type secureFactory struct{ etcd2topo.Factory }

func (secureFactory) Create(_, endpoints, root string) (topo.Conn, error) {
	return etcd2topo.NewServerWithOpts(endpoints, root,
		pki("vitess.crt"), pki("vitess.key"), pki("ca.crt"))
}

func TestTopologySuite(t *testing.T) {
	endpoints, count := os.Getenv("ENDPOINTS"), 0
	test.TopoServerTestSuite(t, t.Context(), func() *topo.Server {
		count++
		root := fmt.Sprintf("/vitess/%d/", count)
		server, err := topo.NewWithFactory(secureFactory{}, endpoints, root+topo.GlobalCell)
		check(t, err)
		check(t, server.CreateCellInfo(t.Context(), test.LocalCellName,
			&topodata.CellInfo{ServerAddress: endpoints, Root: root + test.LocalCellName}))
		return server
	}, nil)
}

func connect(t *testing.T) topo.Conn {
	conn, err := secureFactory{}.Create(topo.GlobalCell, os.Getenv("ENDPOINTS"), "/vitess/global")
	check(t, err)
	return conn
}

// advance raises the counter by one with compare-and-swap, also if an attempt's outcome is unknown.
func advance(t *testing.T, conn topo.Conn, to int) {
	eventually(t, func() error {
		limit, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		value, version, err := conn.Get(limit, "shop/counter")
		if err != nil || string(value) == strconv.Itoa(to) {
			return err
		}
		if string(value) != strconv.Itoa(to-1) {
			t.Fatalf("the counter is %s after %d was acknowledged", value, to-1)
		}
		_, err = conn.Update(limit, "shop/counter", []byte(strconv.Itoa(to)), version)
		return err
	})
}

// campaign returns a channel that reports when the candidate has become the leader.
func campaign(t *testing.T, conn topo.Conn, id string) (topo.LeaderParticipation, chan error) {
	candidate, err := conn.NewLeaderParticipation("orchestrator", id)
	check(t, err)
	elected := make(chan error, 1)
	go func() {
		_, err := candidate.WaitForLeadership()
		elected <- err
	}()
	return candidate, elected
}

func awaitTwoQueued(t *testing.T, conn topo.Conn, directory string) {
	eventually(t, func() error {
		queue, err := conn.List(t.Context(), directory+"/locks/")
		if len(queue) != 2 {
			return fmt.Errorf("%s has %d contenders: %v", directory, len(queue), err)
		}
		return nil
	})
}

func TestLeaderKills(t *testing.T) {
	holder, rival := connect(t), connect(t)
	_, err := holder.Create(t.Context(), "shop/counter", []byte("0"))
	check(t, err)
	lock, err := holder.LockWithTTL(t.Context(), "shop", "holder", lockTTL)
	check(t, err)
	locked := make(chan error, 1)
	go func() {
		_, err := rival.LockWithTTL(t.Context(), "shop", "rival", lockTTL)
		locked <- err
	}()
	leader, elected := campaign(t, holder, "holder")
	check(t, receive(t, "first leader", elected))
	successor, elected := campaign(t, rival, "rival")
	awaitTwoQueued(t, holder, "shop")
	awaitTwoQueued(t, holder, "elections/orchestrator")
	_, changes, err := rival.Watch(t.Context(), "shop/counter")
	check(t, err)

	count := 0
	for _, duration := range []time.Duration{time.Second, time.Second, lockTTL + 5*time.Second} {
		killLeader(t)
		for until := time.Now().Add(duration); time.Now().Before(until); {
			count++
			advance(t, holder, count)
			change := receive(t, "watch event", changes)
			if change == nil || string(change.Contents) != strconv.Itoa(count) {
				t.Fatalf("the watch delivered %+v instead of %d", change, count)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}

	if len(locked) > 0 || len(elected) > 0 {
		t.Fatal("the rival stopped waiting before the holder's release")
	}
	check(t, lock.Check(t.Context()))
	check(t, lock.Unlock(t.Context()))
	check(t, receive(t, "lock handover", locked))
	leader.Stop()
	check(t, receive(t, "second leader", elected))
	if id, err := successor.GetCurrentLeaderID(t.Context()); id != "rival" {
		t.Fatalf("the leader is %q: %v", id, err)
	}
}
