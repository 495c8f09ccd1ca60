package testredis

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
)

// Replicated is a primary with two replicas, all redis-server processes. Clients reach the primary at
// one address, which moves in a failover as a virtual IP address does.
type Replicated struct {
	t        testing.TB
	front    *proxy
	primary  atomic.Pointer[Server] // its own proxy carries only the replication
	replicas []*Server
}

// StartReplicated starts the servers, and stops them when the test ends. The replicas may still be
// connecting when it returns.
func StartReplicated(t testing.TB) *Replicated {
	t.Helper()
	start := func() *Server { return StartUnused(t, "--repl-diskless-sync-delay", "0") }
	r := &Replicated{t: t, replicas: []*Server{start(), start()}}
	r.primary.Store(start())
	r.front = newProxy(t, func() (net.Conn, error) { return net.Dial("unix", r.primary.Load().socket()) })
	t.Cleanup(r.front.close)
	r.followPrimary()
	return r
}

// Addr is the address of the current primary.
func (r *Replicated) Addr() string { return r.front.addr }

// CutReplicas disconnects the primary from its replicas. It keeps serving its clients.
func (r *Replicated) CutReplicas() { r.primary.Load().Cut() }

// Promote makes one replica the primary of the other, and moves the clients there. The old primary is
// not told. Promote can be called once.
func (r *Replicated) Promote() {
	r.t.Helper()
	promoted := r.replicas[0]
	r.replicas = r.replicas[1:]
	r.replicaOf(promoted, "NO", "ONE")
	r.primary.Store(promoted)
	r.followPrimary()
	r.front.reset()
}

func (r *Replicated) followPrimary() {
	r.t.Helper()
	host, port, _ := net.SplitHostPort(r.primary.Load().Addr())
	for _, replica := range r.replicas {
		r.replicaOf(replica, host, port)
	}
}

func (r *Replicated) replicaOf(s *Server, host, port string) {
	r.t.Helper()
	c := redis.NewClient(&redis.Options{Network: "unix", Addr: s.socket()})
	defer c.Close()
	if err := c.Do(context.Background(), "REPLICAOF", host, port).Err(); err != nil {
		r.t.Fatal(err)
	}
}
