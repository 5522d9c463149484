package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// disks answers the fsync and fdatasync calls of a cluster's members, and syncs nothing. It uses
// seccomp_unotify(2), which also works for static programs, and needs Linux 5.19.
type disks struct {
	meanDelay    atomic.Int64 // each sync varies by a fifth
	stalledUntil atomic.Int64 // Unix time in nanoseconds
	delayed      atomic.Int64 // number of syncs
}

// These are struct seccomp_notif and struct seccomp_notif_resp.
type (
	syncRequest struct {
		id uint64
		_  [72]byte
	}
	syncResponse struct {
		id uint64
		_  [16]byte
	}
)

// filterSyncs affects the calling thread and its children. It returns the listener.
func filterSyncs() uintptr {
	const jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	code := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	check(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	// Without the second flag, each signal would restart a sync's delay.
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
		uintptr(unsafe.Pointer(&unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]})))
	if errno != 0 {
		check(fmt.Errorf("cannot delay syncs: seccomp: %w", errno))
	}
	return listener
}

// exchange returns false if the member that made the call has been killed.
func exchange(listener, operation uintptr, message unsafe.Pointer) bool {
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, operation, uintptr(message))
		if errno == 0 || errors.Is(errno, unix.ENOENT) {
			return errno == 0
		}
		if !errors.Is(errno, unix.EINTR) {
			check(fmt.Errorf("cannot delay a sync: %w", errno))
		}
	}
}

func (d *disks) serve(listener uintptr) {
	for {
		var request syncRequest
		if !exchange(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&request)) {
			continue
		}
		delay := max(time.Duration(float64(d.meanDelay.Load())*(0.8+0.4*rand.Float64())),
			time.Until(time.Unix(0, d.stalledUntil.Load())))
		if delay > 0 {
			d.delayed.Add(1)
		}
		time.AfterFunc(delay, func() {
			exchange(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&syncResponse{id: request.id}))
		})
	}
}

type slowCluster struct {
	*cluster
	*disks
}

func startSlowCluster(name string, s system) slowCluster {
	started := make(chan slowCluster)
	go func() {
		runtime.LockOSThread()
		d := new(disks)
		go d.serve(filterSyncs())
		started <- slowCluster{startCluster(name, s), d}
		select {} // the members would end with this thread
	}()
	return <-started
}
