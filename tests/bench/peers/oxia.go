package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// Notifications would store a record of each write. They are off, as for a user without watches.
const oxiaSettings = `namespaces:
  - {name: default, initialShardCount: 1, replicationFactor: %d, notificationsEnabled: false}
servers:
`

type oxia struct{ program string }

// command makes the last member the coordinator, which assigns the shard and its leader.
func (s oxia) command(c *cluster, index int) *exec.Cmd {
	m := c.members[index]
	arguments := []string{"server", "--wal-sync-data=true"}
	if index == size {
		settings := fmt.Sprintf(oxiaSettings, size)
		for _, server := range c.members[:size] {
			settings += fmt.Sprintf("  - {public: %q, internal: %q}\n",
				address(server.clientPort), address(server.peerPort))
		}
		check(os.WriteFile(filepath.Join(m.directory, "cluster.yaml"), []byte(settings), 0o600))
		arguments = []string{"coordinator", "--metadata", "file", "--conf", "cluster.yaml",
			"--file-clusters-status-path", "status.json"}
	}
	return exec.Command(s.program, append(arguments, "--log-level", "warn",
		"--public-addr", address(m.clientPort), "--internal-addr", address(m.peerPort),
		"--metrics-addr", address(m.extraPort))...)
}

// oxiaLoad expects the program oxiaload beside this one.
func oxiaLoad(c *cluster, w rate) *exec.Cmd {
	command := exec.Command(filepath.Join(filepath.Dir(must(os.Executable())), "oxiaload"),
		"-address", c.endpoint(0), "-operation", string(w.operation), "-value", value,
		"-keys", fmt.Sprint(keys), "-callers", fmt.Sprint(w.callers), "-clients", fmt.Sprint(w.clients))
	command.Stderr = os.Stderr
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return command
}

func startOxia(name, program string) column {
	c := startMembers(name, oxia{program}, size+1)
	if err := oxiaLoad(c, rate{operation: "fill"}).Run(); err != nil {
		log.Fatalf("%s accepts no writes: %v; see the logs in %s", name, err, c.directory)
	}
	return column{name: name, cluster: c}
}

func startOxiaLoad(c *cluster, w rate) load {
	command := oxiaLoad(c, w)
	requests, replies := must(command.StdinPipe()), bufio.NewReader(must(command.StdoutPipe()))
	check(command.Start())
	receive := func() (completed int64) {
		if _, err := fmt.Fscanln(replies, &completed); err != nil {
			log.Fatalf("oxiaload has failed: %v; see the logs in %s", err, c.directory)
		}
		return completed
	}
	receive()
	return load{
		pid: command.Process.Pid,
		completed: func() int64 {
			must(fmt.Fprintln(requests))
			return receive()
		},
		stop: func() {
			check(requests.Close())
			check(command.Wait())
		},
	}
}
