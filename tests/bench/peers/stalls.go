package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"kvd.invalid/kvd.git/cli/go/kvd"
)

const (
	separateHolders = 12
	sharedLeases    = 3000
	slowPeriod      = 45 * time.Second
	writeInterval   = time.Second / 30
	zooHeading      = "ZooKeeper, expired"
)

// diskFault is a row of the table: one stall, or else slow syncs, on the disks of all members.
type diskFault struct {
	stall, syncTime time.Duration
	shared          bool // one client holds all leases
	writes          bool
}

func diskFaults() (all []diskFault) {
	const second = time.Second
	for _, f := range []diskFault{
		{stall: 8 * second}, {stall: 20 * second}, {stall: 90 * second},
		{syncTime: 3 * second / 2}, {syncTime: 3 * second}, {syncTime: 6 * second},
		{stall: 20 * second, shared: true}, {syncTime: 3 * second / 2, shared: true},
	} {
		busy := f
		busy.writes = true
		all = append(all, f, busy)
	}
	return all
}

func (f diskFault) holders() int {
	if f.shared {
		return sharedLeases
	}
	return separateHolders
}

func (f diskFault) String() string {
	name := fmt.Sprintf("Stall of %g s", f.stall.Seconds())
	if f.stall == 0 {
		name = fmt.Sprintf("Syncs of %g s", f.syncTime.Seconds())
	}
	if f.shared {
		name += ", one client"
	}
	if f.writes {
		return name + ", writes"
	}
	return name + ", idle"
}

// tally counts the holders of one cell. A holder is lost when its client reports that.
type tally struct {
	heading            string
	early              int64 // failures before the fault, as on an overloaded machine
	lost, disconnected atomic.Int64
	unsettled          atomic.Int64 // ZooKeeper sessions that have no connection now
}

func (t *tally) watch(ctx context.Context, done <-chan struct{}) {
	go func() {
		if <-done; ctx.Err() == nil {
			t.lost.Add(1)
		}
	}()
}

// trial is one cluster under one fault. Its clients know all members, and end with ctx.
type trial struct {
	diskFault
	slowCluster
	ctx     context.Context
	tallies []*tally
}

func (t *trial) endpoints(first int) []string {
	return []string{t.endpoint(first), t.endpoint(first + 1), t.endpoint(first + 2)}
}

func (t *trial) etcd(first int) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{
		Endpoints: t.endpoints(first), Context: t.ctx, Logger: zap.NewNop()}))
}

// hold spreads the sessions over a renewal interval, so that the fault meets every phase of it.
// connect opens a client, and returns the function that opens a session.
func (t *trial) hold(heading string, connect func(first int, into *tally) func()) {
	into, n := &tally{heading: heading}, t.holders()
	t.tallies = append(t.tallies, into)
	open := func(i int) { connect(i, into)() }
	if t.shared {
		openShared := connect(0, into)
		open = func(int) { openShared() }
	}
	start := time.Now()
	parallel(n, func(i int) {
		time.Sleep(time.Until(start.Add(renewalInterval * time.Duration(i) / time.Duration(n))))
		open(i)
	})
}

func (t *trial) connectClientv3(first int, into *tally) func() {
	client := t.etcd(first)
	context.AfterFunc(t.ctx, func() { client.Close() })
	return func() {
		session := must(concurrency.NewSession(client, concurrency.WithTTL(int(sessionTTL.Seconds()))))
		into.watch(t.ctx, session.Done())
	}
}

func (t *trial) connectPackage(first int, into *tally) func() {
	etcd := t.etcd(first)
	client := kvd.New(etcd)
	context.AfterFunc(t.ctx, func() { client.Close(); etcd.Close() })
	return func() { into.watch(t.ctx, must(client.NewSession(t.ctx, kvd.TTL(sessionTTL))).Done()) }
}

// A ZooKeeper client learns of an expiry only when it has connected again.
func (t *trial) zooSession(into *tally) *zk.Conn {
	opened := make(chan struct{})
	open := sync.OnceFunc(func() { close(opened) })
	disconnect := sync.OnceFunc(func() { into.disconnected.Add(1) })
	expire := sync.OnceFunc(func() { into.lost.Add(1) })
	var connected atomic.Bool
	into.unsettled.Add(1)
	onEvent := func(event zk.Event) {
		switch {
		case t.ctx.Err() != nil:
		case event.State == zk.StateHasSession && !connected.Swap(true):
			into.unsettled.Add(-1)
			open()
		case event.State == zk.StateDisconnected && connected.Swap(false):
			into.unsettled.Add(1)
			disconnect()
		case event.State == zk.StateExpired:
			expire()
		}
	}
	connection, _, err := zk.Connect(t.endpoints(0), sessionTTL, zk.WithEventCallback(onEvent),
		zk.WithLogger(log.New(io.Discard, "", 0)))
	check(err)
	context.AfterFunc(t.ctx, connection.Close)
	<-opened
	return connection
}

// write does not wait for earlier puts, which may fail during the fault.
func (t *trial) write(put func()) {
	for ticks := time.Tick(writeInterval); t.writes && t.ctx.Err() == nil; <-ticks {
		go put()
	}
}

func (t *trial) startClients() {
	name := t.cluster.name
	if name == "zookeeper" {
		t.hold(zooHeading, func(_ int, into *tally) func() { return func() { t.zooSession(into) } })
		writer := zooClient{Conn: t.zooSession(&tally{})}
		go t.write(func() { _ = writer.put(key(0)) })
		return
	}
	if name == "etcd" {
		t.hold(name, t.connectClientv3)
	} else {
		t.hold(name+", Go package", t.connectPackage)
		t.hold(name+", clientv3", t.connectClientv3)
	}
	writer := t.etcd(0)
	context.AfterFunc(t.ctx, func() { writer.Close() })
	go t.write(func() {
		ctx, cancel := context.WithTimeout(t.ctx, sessionTTL)
		defer cancel()
		_, _ = writer.Put(ctx, key(0), value)
	})
}

// run returns once every client has had time to notice a loss.
func (t *trial) run() {
	t.startClients()
	time.Sleep(sessionTTL / 2)
	for _, one := range t.tallies {
		one.early = max(one.lost.Load(), one.disconnected.Load())
	}
	t.delayed.Store(0)
	t.stalledUntil.Store(time.Now().Add(t.stall).UnixNano())
	t.meanDelay.Store(int64(t.syncTime))
	time.Sleep(cmp.Or(t.stall, slowPeriod))
	t.meanDelay.Store(0)
	if t.writes && t.delayed.Load() == 0 {
		log.Fatalf("%s, %s: no sync was delayed", t, t.cluster.name)
	}
	t.cluster.awaitMembers()
	time.Sleep(sessionTTL + renewalInterval)
	for deadline := time.Now().Add(2 * time.Minute); t.tallies[0].unsettled.Load() > 0; {
		time.Sleep(time.Second)
		if time.Now().After(deadline) {
			log.Fatalf("%s: a ZooKeeper client has not connected again", t)
		}
	}
}

// lane has its own cluster of each system, and takes them through its rows together.
type lane struct {
	rows     []diskFault
	clusters []slowCluster
	tallies  map[diskFault][]*tally
}

func startLane(arguments []string, shared bool, rows []diskFault) *lane {
	l := &lane{rows: rows, tallies: map[diskFault][]*tally{}}
	for _, argument := range arguments {
		name, program := splitArgument(argument)
		if name != "zookeeper" || !shared { // its client has only one session
			l.clusters = append(l.clusters, startSlowCluster(name, systemOf(name, program)))
		}
	}
	return l
}

func (l *lane) run() {
	for i, row := range l.rows {
		if i > 0 {
			time.Sleep(sessionTTL + renewalInterval) // expiring leases would disturb an idle row
		}
		ctx, cancel := context.WithCancel(context.Background())
		trials := make([]trial, len(l.clusters))
		parallel(len(trials), func(i int) {
			trials[i] = trial{diskFault: row, slowCluster: l.clusters[i], ctx: ctx}
			trials[i].run()
		})
		cancel()
		for _, t := range trials {
			l.tallies[row] = append(l.tallies[row], t.tallies...)
		}
		load, _, _ := strings.Cut(string(must(os.ReadFile("/proc/loadavg"))), " ")
		log.Printf("%s: load average %s", row, load)
	}
	for _, c := range l.clusters {
		c.remove()
	}
}

func printStalls(rows []diskFault, tallies map[diskFault][]*tally) {
	printRow := func(cells []string) { fmt.Println("|", strings.Join(cells, " | "), "|") }
	var headings []string
	for _, row := range rows {
		names, cells := []string{"Fault", "Holders"}, []string{row.String(), fmt.Sprint(row.holders())}
		for _, one := range tallies[row] {
			names, cells = append(names, one.heading), append(cells, fmt.Sprint(one.lost.Load()))
			if one.early > 0 {
				cells[len(cells)-1] += fmt.Sprintf(" (%d failed before the fault)", one.early)
			}
			if one.heading == zooHeading {
				names = append(names, "ZooKeeper, disconnected")
				cells = append(cells, fmt.Sprint(one.disconnected.Load()))
			}
		}
		if headings == nil { // the first row has the most columns
			headings = names
			printRow(headings)
			printRow(slices.Repeat([]string{"---"}, len(headings)))
		}
		line := slices.Repeat([]string{"–"}, len(headings))
		for i, name := range names {
			line[slices.Index(headings, name)] = cells[i]
		}
		printRow(line)
	}
}

// measureStalls prints a Markdown table of the holders that each fault costs. Three lanes run side
// by side: separate holders without and with writes, and the holders of one client.
func measureStalls(arguments []string) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the package reports each failed renewal
	log.SetOutput(os.Stderr)
	rows := selected(diskFaults())
	var lanes []*lane
	for _, kind := range []diskFault{{}, {writes: true}, {shared: true}} {
		own := slices.DeleteFunc(slices.Clone(rows), func(f diskFault) bool {
			return f.shared != kind.shared || !f.shared && f.writes != kind.writes
		})
		if len(own) > 0 {
			lanes = append(lanes, startLane(arguments, kind.shared, own))
		}
	}
	log.Print("the clusters are running")
	parallel(len(lanes), func(i int) { lanes[i].run() })
	tallies := map[diskFault][]*tally{}
	for _, l := range lanes {
		maps.Copy(tallies, l.tallies)
	}
	printStalls(rows, tallies)
}
