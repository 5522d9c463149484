package main

import (
	"fmt"
	"log"
	"os"
	"slices"
	"time"
)

const (
	holders     = 1000
	holdersName = "idle holders"
	// A round lasts this long, because a shorter one could miss ZooKeeper's simultaneous pings.
	renewalInterval = sessionTTL / 3
)

// holdLocks spreads the sessions over several renewal intervals. Releasing fails for a lost lock.
func holdLocks(c column) (release func()) {
	clients, unlocks := c.cluster.connect(holders, c.dial), make([]func() error, holders)
	start := time.Now()
	parallel(holders, func(i int) {
		time.Sleep(time.Until(start.Add(sessionTTL * time.Duration(i) / holders)))
		unlocks[i] = must(clients[i].mutex(fmt.Sprint("held", i))())
	})
	return func() {
		parallel(holders, func(i int) { check(unlocks[i]()) })
		closeAll(clients)
	}
}

// holdTogether reports costs per second, for columns with different clusters.
func holdTogether(columns []column) {
	for _, c := range columns {
		log.Printf("%s, %s", holdersName, c.name)
		defer holdLocks(c)()
	}
	time.Sleep(renewalInterval)
	for range *rounds {
		parallel(len(columns), func(i int) {
			c := columns[i]
			before, start := c.cluster.usage(os.Getpid()), time.Now()
			time.Sleep(renewalInterval)
			result := c.cluster.usage(os.Getpid()).since(before, time.Since(start).Seconds())
			delete(result, "client_us") // these two include the other systems
			delete(result, "packets")
			report(c.name, holdersName, result)
		})
	}
}

// measureHolders runs all clusters at the same time, because the load is light. The clients of one
// cluster take turns.
func measureHolders(columns []column) {
	for len(columns) > 0 {
		var now, later []column
		for _, c := range columns {
			if slices.ContainsFunc(now, func(other column) bool { return other.cluster == c.cluster }) {
				later = append(later, c)
			} else {
				now = append(now, c)
			}
		}
		holdTogether(now)
		columns = later
	}
}
