//go:build !linux

package kvd

import "net"

func trafficOf(_, _ *net.TCPAddr) (traffic, bool) { return traffic{}, false }
