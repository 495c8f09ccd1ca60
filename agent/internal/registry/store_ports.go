package registry

import (
	"net/netip"
	"time"

	"github.com/peerhq/peer/agent/internal/portwatch"
	"github.com/peerhq/peer/agent/internal/sidefile"
)

// storedPorts is the content of ports.json. It lists the instances without a check that have been
// seen listening, because a restarted agent could not otherwise tell a dead server from a UDP service.
type storedPorts struct {
	Node     string       `json:"node"` // the member that wrote the file
	HostIP   netip.Addr   `json:"host_ip"`
	Listened []storedPort `json:"listened"`
}

type storedPort struct {
	Key  string `json:"id"`
	Addr string `json:"addr,omitempty"` // empty means the host's own address
	Port uint16 `json:"port"`
}

func storedPortOf(e *entry) storedPort { return storedPort{e.Key(), e.Addr, e.Port} }

// publishRestored publishes the first snapshot, and looks up its ports, so that not even the first
// announcement offers a server that has died in the meantime.
func (r *Registry) publishRestored(h *hostState) {
	file, stored := sidefile.Open[storedPorts](sidefile.Config{
		Dir: r.cfg.DataDir, Name: "ports.json", Schema: "peer.ports/v1", FS: r.cfg.FS, Logger: r.logger,
	})
	r.maintainer.ports = file
	if stored.Node == r.cfg.Node {
		r.restoredPorts = stored
	}
	r.publish(&hostState{}, h)
	var kernel portwatch.Kernel
	defer kernel.Close()
	r.ports.Poll(&kernel)
	r.restoredPorts = storedPorts{} // an instance that is deregistered and registered again starts afresh
}

// storePorts updates ports.json, and returns the time until it should be called again.
func (m *maintainer) storePorts() time.Duration {
	r := m.registry
	var current storedPorts
	for _, e := range r.host.Load().services {
		if e.whenPortCloses() == portwatch.Remove && r.ports.HasListened(e.Key()) {
			current.Listened = append(current.Listened, storedPortOf(e))
		}
	}
	if len(current.Listened) > 0 {
		current.Node = r.cfg.Node
		current.HostIP = r.advertisedIP()
	}
	_, err := m.ports.Store(current)
	if err != nil {
		return storeRetryInterval
	}
	return nothingDue
}
