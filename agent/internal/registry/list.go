package registry

import (
	"maps"
	"slices"
	"strings"

	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

// NamesEqualFold returns the names of this host's services that equal name if case is ignored.
func (r *Registry) NamesEqualFold(name string) (out []string) {
	name = foldCase(name)
	for _, e := range r.host.Load().services {
		if e.foldedName == name {
			out = append(out, e.Name)
		}
	}
	return out
}

// DescribeDrains returns a message that lists the individually drained services and
// instances, including unregistered ones, and says how to undrain them. It returns ""
// if there are none.
func (r *Registry) DescribeDrains() string {
	h := r.host.Load()
	reasons := map[string]string{}
	for _, e := range h.services {
		if e.Draining {
			reasons[e.Key()] = e.DrainReason
		}
	}
	maps.Copy(reasons, h.overrides.InstanceDrains)
	maps.Copy(reasons, h.overrides.ServiceDrains)
	var all []string
	which := "NAME"
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		all = append(all, describe.WithDrainReason(name, reasons[name]))
		if len(reasons) == 1 {
			which = name
		}
	}
	if all == nil {
		return ""
	}
	return strings.Join(all, ", ") + "; " + hint.Command("peer undrain --service %v", which) + " puts it back in rotation"
}
