package httpapi

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// targetsAPI is the HTTP service discovery of Prometheus.
type targetsAPI struct {
	services Services
	zoneTag  string
}

// A targetGroup is one target with its labels, in the format of Prometheus:
// https://prometheus.io/docs/prometheus/latest/http_sd/
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// list returns the service instances for Prometheus. It includes instances that
// are not eligible, because a monitor must see what is down, but not those of members
// that left. The order is stable, because Prometheus identifies groups by their position.
func (a targetsAPI) list(r *request) (any, error) {
	service := r.query.single("service")
	if r.query.err != nil {
		return nil, r.query.err
	}
	doc, err := a.services.Services()
	if err != nil {
		return nil, err // Prometheus keeps the targets that it has
	}
	groups := []targetGroup{}
	for _, g := range doc.Services {
		if service != "" && g.Name != service {
			continue
		}
		for _, i := range g.Instances {
			groups = append(groups, targetGroup{
				Targets: []string{net.JoinHostPort(i.Addr, strconv.Itoa(int(i.Port)))},
				Labels:  a.labels(g.Name, i),
			})
		}
	}
	return groups, nil
}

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

// addLabels adds values to labels. Of keys that become the same label, such as rack-id and
// rack_id, the last one in order counts: the same one each time.
func addLabels(labels map[string]string, prefix string, values map[string]string) {
	for _, k := range slices.Sorted(maps.Keys(values)) {
		labels[prefix+labelName(k)] = values[k]
	}
}

// labelName replaces characters that a label's name must not have by underscores.
func labelName(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		return '_'
	}, s)
}
