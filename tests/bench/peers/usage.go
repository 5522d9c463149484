package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// usage has the counters of a cluster's members together, except where noted.
type usage struct {
	serverUs, compilerUs, diskBytes float64
	clientUs                        float64 // of the load generator
	packets                         float64 // of the loopback interface
	residentMiB                     float64 // of the largest member, without mapped files
}

// field returns a number in a file, by its index among the words after a label.
func field(path, label string, index int) float64 {
	_, rest, found := strings.Cut(string(must(os.ReadFile(path))), label)
	if !found {
		check(fmt.Errorf("%s lacks %q; has a member exited?", path, label))
	}
	return must(strconv.ParseFloat(strings.Fields(rest)[index], 64))
}

func cpuMicroseconds(pid int) float64 {
	var used unix.Timespec
	check(unix.ClockGettime(int32(^pid<<3|2), &used)) // the result of clock_getcpuclockid(3)
	return float64(used.Nano()) / 1000
}

func (c *cluster) usage(clientPid int) usage {
	u := usage{clientUs: cpuMicroseconds(clientPid), packets: field("/proc/net/dev", " lo:", 1)}
	for _, m := range c.members {
		proc := fmt.Sprint("/proc/", m.process.Process.Pid)
		u.serverUs += cpuMicroseconds(m.process.Process.Pid)
		u.diskBytes += field(proc+"/io", "\nwrite_bytes:", 0)
		u.residentMiB = max(u.residentMiB, field(proc+"/status", "RssAnon:", 0)/1024)
		for _, thread := range must(filepath.Glob(proc + "/task/*")) {
			name, err := os.ReadFile(thread + "/comm")
			if err == nil && strings.Contains(string(name), "Compiler") {
				u.compilerUs += field(thread+"/schedstat", "", 0) / 1000
			}
		}
	}
	return u
}

// since divides the growth of the counters by a number of operations or seconds.
func (u usage) since(before usage, n float64) figures {
	return figures{
		"server_us":    (u.serverUs - before.serverUs) / n,
		"client_us":    (u.clientUs - before.clientUs) / n,
		"disk_bytes":   (u.diskBytes - before.diskBytes) / n,
		"packets":      (u.packets - before.packets) / n,
		"jit_share":    (u.compilerUs - before.compilerUs) / max(u.serverUs-before.serverUs, 1),
		"resident_mib": u.residentMiB,
	}
}
