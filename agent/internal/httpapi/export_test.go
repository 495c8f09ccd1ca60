package httpapi

import (
	"context"
	"net/http"
	"os"
)

// ServeStranger answers r as if it had come over TCP, or over the unix socket from another
// user than the agent's.
func (s *Server) ServeStranger(w http.ResponseWriter, r *http.Request, socket bool) {
	c := &conn{limiter: limitConns(nil, maxConns, socket, s.blocked, s.metrics)}
	if socket {
		c.caller = Caller{Known: true, UID: os.Geteuid() + 1}
	}
	s.http.Handler.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), connKey{}, c)))
}

// RouteLevels has the least level of every route, by its pattern.
func RouteLevels() map[string]string {
	out := map[string]string{}
	for _, rt := range routes {
		out[rt.pattern] = rt.level.String()
	}
	return out
}
