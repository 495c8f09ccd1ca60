package balance

import (
	"context"
	"net"
	"time"
)

const (
	// dialTimeout allows for two lost SYNs, which are sent again after 1 s and 3 s.
	dialTimeout = 5 * time.Second
	// ackTimeout is how long a connection survives without any ACK from the other host. It
	// allows for six transmissions: in a local network the sixth is after 6.2 s, and the seventh
	// only after 12.6 s.
	ackTimeout = 7 * time.Second
	// A quiet connection is probed after keepAliveIdle, and then every second.
	keepAliveIdle = 2 * time.Second
)

// DialContext opens a TCP connection that fails when the other host has acknowledged nothing
// for seven seconds, instead of after a quarter of an hour. ACKs come from the kernel,
// so a slow program on that host does not trigger the limit. Connecting may take five
// seconds. On systems other than Linux, the limit applies only to idle connections, and
// unacknowledged data has the system's own limit.
//
// A [Transport] without a Base uses DialContext. Use it in a custom Base too.
func DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	// This uses TCP keep-alives, not HTTP/2 pings, because gRPC servers disconnect a client that
	// pings this often.
	d := net.Dialer{Timeout: dialTimeout, KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: keepAliveIdle, Interval: time.Second, Count: int((ackTimeout - keepAliveIdle) / time.Second),
	}}
	conn, err := d.DialContext(ctx, network, addr)
	if tcp, ok := conn.(*net.TCPConn); ok {
		limitRetransmission(tcp, false)
	}
	return conn, err
}
