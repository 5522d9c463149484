package kvd

import (
	"encoding/binary"
	"net"
	"sync"

	"golang.org/x/sys/unix"
)

// Offsets in a request and a response of sock_diag(7), and in struct tcp_info.
const (
	diagRequestSize, diagQueuedAt, diagAttributesAt = 72, 76, 88
	diagInfo                                        = 2 // INET_DIAG_INFO
	infoAcknowledgedAt, infoReceivedAt              = 120, 128
)

// oneSocket keeps a burst of late calls from using up file descriptors.
var oneSocket sync.Mutex

// trafficOf finds the connection by its addresses, because gRPC does not expose its socket.
func trafficOf(local, remote *net.TCPAddr) (traffic, bool) {
	oneSocket.Lock()
	defer oneSocket.Unlock()
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return traffic{}, false
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, diagRequest(local, remote)); err != nil {
		return traffic{}, false
	}
	res, host := make([]byte, 4096), binary.NativeEndian
	n, _, err := unix.Recvfrom(fd, res, unix.MSG_DONTWAIT)
	if err != nil || host.Uint16(res[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return traffic{}, false
	}
	for at := diagAttributesAt; at+4+infoReceivedAt+8 <= n; {
		size := int(host.Uint16(res[at:]))
		if info := res[at+4:]; host.Uint16(res[at+2:]) == diagInfo && size >= 4+infoReceivedAt+8 {
			return traffic{host.Uint64(info[infoReceivedAt:]), host.Uint64(info[infoAcknowledgedAt:]),
				uint64(host.Uint32(res[diagQueuedAt:]))}, true
		}
		at += max(4, (size+3)&^3)
	}
	return traffic{}, false
}

func diagRequest(local, remote *net.TCPAddr) []byte {
	req, host := make([]byte, diagRequestSize), binary.NativeEndian
	family, from, to := byte(unix.AF_INET6), local.IP, remote.IP
	if to.To4() != nil {
		family, from, to = unix.AF_INET, from.To4(), to.To4()
	}
	host.PutUint32(req, diagRequestSize)
	host.PutUint16(req[4:], unix.SOCK_DIAG_BY_FAMILY)
	host.PutUint16(req[6:], unix.NLM_F_REQUEST)
	req[16], req[17], req[18] = family, unix.IPPROTO_TCP, 1<<(diagInfo-1)
	binary.BigEndian.PutUint16(req[24:], uint16(local.Port))
	binary.BigEndian.PutUint16(req[26:], uint16(remote.Port))
	copy(req[28:], from)
	copy(req[44:], to)
	host.PutUint64(req[64:], ^uint64(0)) // any cookie
	return req
}
