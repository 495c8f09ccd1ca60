package registry

import (
	"maps"
	"slices"
	"strings"

	"github.com/peerhq/peer/internal/describe"
)

// Spellings returns the names of this host's services that equal name if case is ignored.
func (r *Registry) Spellings(name string) (out []string) {
	name = foldCase(name)
	for _, e := range r.host.Load().services {
		if e.foldedName == name {
			out = append(out, e.Name)
		}
	}
	return out
}

// StillDrained returns a message that lists the individually drained services and
// instances, including unregistered ones, and says how to undrain them. It returns ""
// if there are none.
func (r *Registry) StillDrained() string {
	h := r.host.Load()
	reasons := map[string]string{}
	for _, e := range h.services {
		if e.Draining {
			reasons[e.Key()] = e.DrainReason
		}
	}
	maps.Copy(reasons, h.overrides.Drains)
	maps.Copy(reasons, h.overrides.ByName)
	var all []string
	which := "NAME"
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		all = append(all, describe.Drain(name, reasons[name]))
		if len(reasons) == 1 {
			which = name
		}
	}
	if all == nil {
		return ""
	}
	return strings.Join(all, ", ") + "; `peer undrain --service " + which + "` puts it back in rotation"
}
