package httpserver

import (
	"encoding/json"
	"fmt"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
)

// overloadProblem returns the error for a client beyond limit. The clients of all releases treat its
// kind as temporary.
func overloadProblem(limit access.Limit, detail string) *api.Problem {
	p := api.KindTooManyStreams.Problem(detail, limit.Fix)
	p.Title = "the agent is overloaded"
	return p
}

// sendRefusal tells the client why c is being evicted, unless c uses TLS or a response has begun. It
// does not block, because the socket's send buffer is empty. The caller holds limiter.mu.
func (c *Conn) sendRefusal() {
	_, isSocket := c.Conn.(syscall.Conn)
	usesTLS := !c.IsUnixSocket() && c.limiter.server.cfg.TLS != nil
	if !isSocket || usesTLS || c.written {
		return
	}
	body, _ := json.Marshal(overloadProblem(access.Connections, "the agent has too many connections, and this one did not send its request in time"))
	_, _ = fmt.Fprintf(c.Conn, "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n"+
		"Content-Type: application/problem+json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}
