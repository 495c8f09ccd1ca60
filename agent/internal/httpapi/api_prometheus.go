package httpapi

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// targetsAPI implements Prometheus's HTTP service discovery.
type targetsAPI struct {
	services Services
	zoneTag  string
}

// targetGroup is one target with its labels, in the format of Prometheus:
// https://prometheus.io/docs/prometheus/latest/http_sd/
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// list returns the service instances as scrape targets. It includes instances that are out of
// load balancing, because monitoring must see unhealthy ones, but omits instances of members
// that have left. The order is stable, because Prometheus identifies groups by their position.
func (a targetsAPI) list(r *request) (any, error) {
	service := r.query.single("service")
	if r.query.err != nil {
		return nil, r.query.err
	}
	doc, err := a.services.Services()
	if err != nil {
		return nil, err // after an error Prometheus keeps its previous targets
	}
	groups := []targetGroup{}
	for _, g := range doc.Services {
		if service != "" && g.Name != service {
			continue
		}
		for _, i := range g.Instances {
			if i.State == api.StateLeft {
				continue
			}
			groups = append(groups, targetGroup{
				Targets: []string{net.JoinHostPort(i.Addr, strconv.Itoa(int(i.Port)))},
				Labels:  a.labels(g.Name, i),
			})
		}
	}
	return groups, nil
}

// labels returns the __meta_peer_* labels of one instance.
func (a targetsAPI) labels(service string, i api.ServiceInstance) map[string]string {
	const meta = "__meta_peer_"
	out := map[string]string{
		meta + "service":  service,
		meta + "node":     i.Node,
		meta + "status":   string(i.State),
		meta + "health":   string(i.Health),
		meta + "eligible": strconv.FormatBool(i.Eligible),
		meta + "zone":     i.NodeTags[a.zoneTag],

		meta + "service_id": i.ID,
		// Commas at both ends let a relabelling rule match ",canary,".
		meta + "service_tags": "," + strings.Join(i.Tags, ",") + ",",
	}
	addLabels(out, meta+"tag_", i.NodeTags)
	addLabels(out, meta+"meta_", i.Meta)
	return out
}

// addLabels adds each entry of values to labels, with prefix before its key. If several keys map
// to the same label, such as rack-id and rack_id, the last in sorted order wins.
func addLabels(labels map[string]string, prefix string, values map[string]string) {
	for _, k := range slices.Sorted(maps.Keys(values)) {
		labels[prefix+labelName(k)] = values[k]
	}
}

// labelName replaces characters that a label's name must not have by underscores.
func labelName(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '_':
			return r
		}
		return '_'
	}, s)
}
