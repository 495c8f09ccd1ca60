package consul

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/peerhq/peer/agent/internal/text"
)

// The routes whose refusals are logged.
const (
	registerServicePath = "/v1/agent/service/register"
	registerCheckPath   = "/v1/agent/check/register"
)

// logRefusal logs that r has failed with err, if r is a registration. Some clients ignore the
// response, so their application starts normally and is never found.
func (h *handler) logRefusal(r *http.Request, body []byte, err error) {
	rt, _ := h.findRoute(r.URL.Path)
	if rt.pattern != registerServicePath && rt.pattern != registerCheckPath {
		return
	}
	var names struct{ Name, ServiceID string }
	_ = json.Unmarshal(body, &names) // a malformed registration is logged without a name
	subject := []any{"service", text.Clip(names.Name)}
	if rt.pattern == registerCheckPath {
		subject = []any{"service", text.Clip(names.ServiceID), "check", text.Clip(names.Name)}
	}
	_, reason := describeError(err)
	h.refusalLog.Warn(h.writes.Logger, "refused a Consul registration", append(subject, "reason", fmt.Sprintf("%.400s", reason))...)
}
