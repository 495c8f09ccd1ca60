package balance

import (
	"net"
	"syscall"
	"time"
)

const tcpUserTimeout = 18 // TCP_USER_TIMEOUT, which package syscall lacks on some architectures

// limitRetransmission makes the kernel give up on unacknowledged data after silenceLimit, which
// keep-alive probes do not cover. It reschedules itself until conn is closed; limited says
// whether the limit is currently set.
//
// The limit is set only while packets go unanswered. A permanent one would also end an upload
// whose receiver acknowledges every probe but does not read for a while.
func limitRetransmission(conn *net.TCPConn, limited bool) {
	time.AfterFunc(silenceLimit/3, func() {
		raw, err := conn.SyscallConn()
		if err != nil {
			return
		}
		err = raw.Control(func(fd uintptr) {
			// The first bytes of struct tcp_info are state, ca_state, retransmits and probes.
			info, err := syscall.GetsockoptInet4Addr(int(fd), syscall.IPPROTO_TCP, syscall.TCP_INFO)
			retransmits := info[2]
			probes := info[3]
			silent := retransmits > 0 || probes > 1
			if err == nil && silent != limited {
				limited = silent
				var limit time.Duration
				if limited {
					limit = silenceLimit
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
