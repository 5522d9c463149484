package main

import (
	"log"
	"math/rand/v2"
	"syscall"
	"time"
)

type fault struct {
	name   string
	signal syscall.Signal
}

var faults = []fault{{"killed leader", syscall.SIGKILL}, {"frozen leader", syscall.SIGSTOP}}

func (f fault) String() string { return f.name }

// inject reports the time from a signal to the leader until another member acknowledges a put.
// It returns the index of the former leader, which is then dead.
func (f fault) inject(c *cluster) int {
	time.Sleep(rand.N(time.Second)) // any phase of the heartbeats
	leader := c.leader()
	start := time.Now()
	check(c.members[leader].process.Process.Signal(f.signal))
	c.awaitWrite(leader + 1)
	report(c.name, f.name, figures{"pause_ms": time.Since(start).Seconds() * 1000})
	c.kill(leader)
	return leader
}

// measureFaults injects each fault into one cluster at a time, and then restarts all dead members.
func measureFaults(clusters []*cluster) {
	for round := range *rounds {
		for _, f := range selected(faults) {
			dead := map[*cluster]int{}
			for _, c := range inTurn(clusters, round) {
				log.Printf("round %d, %s, %s", round+1, f, c.name)
				dead[c] = f.inject(c)
			}
			for c, index := range dead {
				c.start(index)
			}
			for c := range dead {
				c.awaitMembers()
			}
		}
	}
}
