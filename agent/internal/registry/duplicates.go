package registry

import (
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/warning"
)

// A duplicate is a held instance and a registration with the same name, address and port. It is
// usually left over from before the application announced itself.
type duplicate struct {
	announced  string // the key of the held instance
	registered string // the key of the registration
	fromConfig bool
}

// duplicates returns at most one duplicate for each registration.
func (h *hostState) duplicates() (out []duplicate) {
	type endpoint struct {
		name, addr string
		port       uint16
	}
	held := map[endpoint]string{}
	for _, e := range h.services {
		if e.isHeld() {
			held[endpoint{e.Name, h.canonicalAddr(e.Service), e.Port}] = e.Key()
		}
	}
	if len(held) == 0 {
		return nil
	}
	for _, e := range h.services {
		key, found := held[endpoint{e.Name, h.canonicalAddr(e.Service), e.Port}]
		if found && e.hold == nil {
			out = append(out, duplicate{announced: key, registered: e.Key(), fromConfig: e.FromConfig})
		}
	}
	return out
}

func (d duplicate) warning() api.Warning {
	fix := "run " + hint.Command("peer services deregister %s", d.registered)
	if d.fromConfig {
		fix = fmt.Sprintf("remove %q from the agent's configuration and run `peer reload`", text.Clip(d.registered))
	}
	return api.Warning{
		Code: warning.ServiceDuplicate,
		Text: fmt.Sprintf("the announced instance %q has the same name, address and port as the registration %q, so the server is listed twice",
			text.Clip(d.announced), text.Clip(d.registered)),
		Fix: fix,
	}
}

// logNewDuplicates warns about the duplicates in next that old did not have.
func (r *Registry) logNewDuplicates(old, next *hostState) {
	current := next.duplicates()
	if current == nil {
		return
	}
	known := old.duplicates()
	for _, d := range current {
		if !slices.Contains(known, d) && !r.isCrashLooping(d.announced) {
			w := d.warning()
			r.logger.Warn(w.Text, "fix", w.Fix)
		}
	}
}
