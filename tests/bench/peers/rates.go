package main

import (
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

type operation string

const (
	put            operation = "put"
	transaction    operation = "transaction"
	consistentRead operation = "consistent read"
	localRead      operation = "local read"
	handoff        operation = "handoff"

	putsPerTransaction = 125
)

// rate is a workload of goroutines with one call in flight each, which are spread over the clients.
type rate struct {
	name             string
	operation        operation
	callers, clients int
}

var (
	value     = strings.Repeat("v", 256)
	bulkRates = []rate{{"txn put 16", transaction, 16, 16}}
	rates     = []rate{
		{"put 1", put, 1, 1},
		{"put 64", put, 64, 64},
		{"put 256", put, 256, 256},
		{"consistent read 64", consistentRead, 64, 64},
		{"local read 64", localRead, 64, 64},
		{"lock 16", handoff, 16, 16},
		{"shared put 64", put, 64, size},
		{"shared put 256", put, 256, size},
		{"shared consistent read 64", consistentRead, 64, size},
		{"shared local read 64", localRead, 64, size},
	}
)

// load is a running workload in which each caller has completed its first step.
type load struct {
	pid       int
	completed func() int64
	stop      func()
}

func (w rate) String() string { return w.name }

// step prepares a client, and returns what a caller repeats.
func (w rate) step(c client) func() error {
	switch w.operation {
	case put:
		return func() error { return c.put(key(rand.N(keys))) }
	case transaction:
		return func() error {
			distinct, first := make([]string, putsPerTransaction), rand.N(keys)
			for i := range distinct {
				distinct[i] = key((first + i) % keys)
			}
			return c.putAll(distinct)
		}
	case handoff: // all locks are granted in arrival order, so each acquisition changes the holder
		lock := c.mutex("contended")
		return func() error {
			unlock, err := lock()
			if err != nil {
				return err
			}
			return unlock()
		}
	default:
		return func() error { return c.get(key(rand.N(keys)), w.operation == consistentRead) }
	}
}

func (w rate) start(c column) load {
	if c.isOxia() {
		return startOxiaLoad(c.cluster, w)
	}
	clients, steps := c.cluster.connect(w.clients, c.dial), make([]func() error, w.callers)
	parallel(w.callers, func(i int) { steps[i] = w.step(clients[i%w.clients]) })
	var starting, running sync.WaitGroup
	var completed atomic.Int64
	var stopping atomic.Bool
	starting.Add(w.callers)
	for _, step := range steps {
		running.Go(func() {
			check(step())
			starting.Done()
			for !stopping.Load() {
				check(step())
				completed.Add(1)
			}
		})
	}
	starting.Wait()
	return load{os.Getpid(), completed.Load, func() {
		stopping.Store(true)
		running.Wait()
		closeAll(clients)
	}}
}

// settle gives new clients some calls to open their streams and grow their buffers.
func (w rate) settle(l load, length time.Duration) {
	const callsPerClient, maxPauses = 12, 8
	for range maxPauses {
		if time.Sleep(length / 25); l.completed() >= int64(callsPerClient*w.clients) {
			return
		}
	}
}

func (w rate) measure(c column, length time.Duration) figures {
	defer time.AfterFunc(length+5*time.Minute, func() { log.Fatalf("%s has stalled", c.name) }).Stop()
	l := w.start(c)
	defer l.stop()
	w.settle(l, length)

	before := c.cluster.usage(l.pid)
	first, start := l.completed(), time.Now()
	time.Sleep(length)
	count, elapsed := float64(l.completed()-first), time.Since(start)
	if w.operation == transaction {
		count *= putsPerTransaction
	}
	result := c.cluster.usage(l.pid).since(before, max(count, 1))
	result["per_second"] = count / elapsed.Seconds()
	return result
}
