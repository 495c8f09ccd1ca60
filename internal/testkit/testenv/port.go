package testenv

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/base/neterr"
)

// Ports come from 10000 to 19999. A node of a Redis Cluster also listens 10000 above its port,
// and that is still below the ephemeral range, in which the kernel assigns ports.
const (
	firstPort = 10_000
	blockSize = 50
	blocks    = 200
)

// ports tracks this process's ports. A process reserves a block of ports by listening on the
// first of them until it ends, so that test binaries that run at once never share a port.
var ports struct {
	sync.Mutex
	reservations []net.Listener
	next, end    int // the unused part of the newest block
}

// FreePort returns a port of 127.0.0.1 that is free for UDP and TCP now. It is for servers that
// must keep their port over a restart, and therefore cannot listen on port 0. FreePort never
// returns a port twice, nor one that it has returned in another running process.
func FreePort() string {
	ports.Lock()
	defer ports.Unlock()
	for {
		if ports.next == ports.end {
			reserveBlock()
		}
		port := strconv.Itoa(ports.next)
		ports.next++
		if isFree(port) {
			return port
		}
	}
}

func reserveBlock() {
	for _, block := range rand.Perm(blocks) {
		first := firstPort + block*blockSize
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(first))
		if err != nil {
			continue
		}
		ports.reservations = append(ports.reservations, l)
		ports.next = first + 1
		ports.end = first + blockSize
		return
	}
	panic("all blocks of ports on 127.0.0.1 are reserved")
}

func isFree(port string) bool {
	l, err := net.Listen("tcp", "127.0.0.1:"+port)
	if err != nil {
		return false
	}
	defer l.Close()
	p, err := net.ListenPacket("udp", "127.0.0.1:"+port)
	if err != nil {
		return false
	}
	p.Close()
	return true
}

// OnFreedPort calls f, which listens on a port that was closed a moment ago, and retries for up to
// five seconds while f fails with EADDRINUSE. The port can still be in use because a child process
// that is being started has a copy of the old socket until it calls exec.
func OnFreedPort[T any](f func() (T, error)) (T, error) {
	for end := time.Now().Add(5 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		v, err := f()
		if !neterr.AddrInUse(err) || time.Now().After(end) {
			return v, err
		}
	}
}
