package httpapi

import (
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// outagesAPI serves the history of outages.
type outagesAPI struct {
	recorded func() api.Outages // may be nil
}

func (a outagesAPI) all() api.Outages {
	if a.recorded == nil {
		return api.Outages{Schema: api.SchemaOutages, Outages: []api.Outage{}}
	}
	return a.recorded()
}

// list returns the outages of the members that match ?name. It includes all of this agent's blind
// spots, because any member may have had an outage then.
func (a outagesAPI) list(r *request) (any, error) {
	name := r.query.single("name")
	if r.query.err != nil {
		return nil, r.query.err
	}
	out := a.all()
	if name != "" {
		out.Outages = slices.DeleteFunc(out.Outages, func(o api.Outage) bool { return !o.Blind && !matchWildcard(name, o.Name) })
	}
	return out, nil
}
