package balance

import (
	"net"
	"syscall"
	"time"
)

const tcpUserTimeout = 18 // TCP_USER_TIMEOUT, which package syscall lacks on some architectures

// limitRetransmission makes the kernel give up on unacknowledged data after ackTimeout.
// Keep-alive probes cannot do that, because they are sent only on idle connections. The function
// checks conn periodically until it is closed; limited says
// whether the limit is currently set.
//
// The limit is set only while packets go unanswered. A permanent limit would also end an upload
// whose receiver acknowledges every probe but does not read for a while.
func limitRetransmission(conn *net.TCPConn, limited bool) {
	time.AfterFunc(ackTimeout/3, func() {
		raw, err := conn.SyscallConn()
		if err != nil {
			return
		}
		err = raw.Control(func(fd uintptr) {
			// The first bytes of struct tcp_info are state, ca_state, retransmits and probes.
			// GetsockoptInet4Addr serves only to read those four bytes.
			info, err := syscall.GetsockoptInet4Addr(int(fd), syscall.IPPROTO_TCP, syscall.TCP_INFO)
			retransmits := info[2]
			probes := info[3]
			silent := retransmits > 0 || probes > 1
			if err == nil && silent != limited {
				limited = silent
				var limit time.Duration
				if limited {
					limit = ackTimeout
				}
				// If this fails, the system's own limit applies.
				_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(limit.Milliseconds()))
			}
		})
		if err == nil {
			limitRetransmission(conn, limited)
		}
	})
}
