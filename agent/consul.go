package agent

import (
	"cmp"
	"context"
	"net/http"

	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/endpoint"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/naming"
)

// ConsulConfig configures the server for Consul's API.
type ConsulConfig struct {
	Addr     string `yaml:"addr"`     // HOST:PORT, such as 127.0.0.1:8500; default: no server
	Insecure bool   `yaml:"insecure"` // allows an address beyond loopback
}

// startConsul starts the server for Consul's API, if one is configured. It needs the
// same token as the HTTP endpoint.
func (a *Agent) startConsul(r resolved) error {
	c := a.cfg.Consul
	if c.Addr == "" {
		return nil
	}
	l, err := a.cfg.Seams.Listen(context.Background(), "tcp", c.Addr)
	if err != nil {
		return endpoint.ExplainListen("consul.addr", naming.Choose("Config.Consul.Addr", "--consul"), c.Addr, err)
	}
	logger := a.logger.Named("consul")
	api := consul.New(consulSource{a.membership}, consul.WriteHandler{
		Registry: a.registry, SingleHost: a.cfg.singleHost(), Insecure: a.cfg.HTTP.Insecure, Logger: logger,
	}, httpserver.AcquireWaitSlot)
	routes := api.Handler
	api.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, done := httpserver.CancelOnClose(r.Context())
		defer done()
		routes.ServeHTTP(w, r.WithContext(ctx))
	})
	a.consul, err = httpserver.Start(httpserver.Config{
		TCP:         l,
		Addr:        c.Addr,
		TCPOnly:     true,
		Policy:      a.cfg.httpPolicy(r),
		ReadWaiters: a.cfg.HTTP.ReadWaiters,
		Conns:       a.endpoint.Conns(),
		Limits:      a.limits,
		Version:     a.cfg.Version,
		Logger:      logger,
	}, api)
	if err != nil {
		l.Close()
		return err
	}
	a.consulAddr = l.Addr().String()
	a.logger.Info("serving Consul's API", "addr", a.consulAddr)
	return nil
}

// ConsulAddr returns the address of the server for Consul's API, HOST:PORT, or "" if
// there is none.
func (a *Agent) ConsulAddr() string { return a.consulAddr }

// consulSource adapts the agent's membership and catalog to consul.Source.
type consulSource struct{ *membership }

// Ready implements consul.Source.
func (src consulSource) Ready() error {
	src.registry.Sync() // every query calls Ready first, and must see earlier registrations
	return src.requireJoined()
}

// Datacenter implements consul.Source.
func (src consulSource) Datacenter() string { return src.cfg.Cluster }

// Version implements consul.Source.
func (src consulSource) Version() string { return src.cfg.Version }

// Nodes implements consul.Source.
func (src consulSource) Nodes() ([]consul.Node, uint64) {
	v := src.cluster.View()
	var out []consul.Node
	for _, m := range v.Members {
		if m.State != cluster.Left {
			out = append(out, consulNode(m))
		}
	}
	return out, v.Index
}

// NodesChanged implements consul.Source.
func (src consulSource) NodesChanged(ctx context.Context, index uint64) error {
	return src.cluster.Changed(ctx, index)
}

// Services implements consul.Source.
func (src consulSource) Services() ([]consul.Service, uint64) {
	s := src.catalog.State()
	out := make([]consul.Service, len(s.Services))
	for i, service := range s.Services {
		out[i] = consul.Service{Name: service.Name, Tags: service.Tags()}
	}
	return out, s.Index
}

// Instances implements consul.Source.
func (src consulSource) Instances(service string) ([]consul.Instance, uint64) {
	s := src.catalog.State()
	var out []consul.Instance
	if found := s.FindFold(service); found != nil {
		for _, e := range found.Endpoints {
			i := src.instance(e)
			if e.Restarting {
				i.Reported = src.reportedInstance(found, e)
			}
			out = append(out, i)
		}
	}
	return out, s.ChangeIndex(service)
}

// reportedInstance returns what e's member currently reports for e, or nil.
func (src consulSource) reportedInstance(service *catalog.Service, e *catalog.Endpoint) *consul.Instance {
	for _, reported := range service.ReportedOn(e.Member.Name) {
		if reported.Service.Key() == e.Service.Key() {
			return new(src.instance(reported))
		}
	}
	return nil
}

// InstancesOn implements consul.Source.
func (src consulSource) InstancesOn(n consul.Node) (out []consul.Instance) {
	for _, service := range src.catalog.State().Services {
		for _, e := range service.ReportedOn(n.Name) {
			if i := src.instance(e); i.Node.IP == n.IP && i.Node.Port == n.Port {
				out = append(out, i)
			}
		}
	}
	return out
}

func (src consulSource) instance(e *catalog.Endpoint) consul.Instance {
	s := e.Service
	i := consul.Instance{
		ID: s.Key(), Service: s.Name, Node: consulNode(e.Member), Addr: s.Addr, Port: s.Port, Tags: s.Tags, Meta: s.Meta, Weight: e.Weight(),
		Health: s.Health, Drain: consul.Drain{Enabled: s.Draining, Reason: s.DrainReason}, TaggedAddresses: s.TaggedAddresses,
		Status: e.Status(), Output: src.output(e),
	}
	if !e.Healthy() { // as in Consul, a slow instance is no last resort
		i.Status = rotation.Out
	}
	if e.Eligible() { // the owner of a shard is in rotation on a damped host too
		i.Node.UnhealthyReason = ""
	}
	if _, elected := election.CandidateOf(&e.Member, &s); elected { // an elected leader keeps serving on a drained host until it hands over
		i.Node.Drain = consul.Drain{}
	}
	return i
}

// output says why e is unhealthy, and where to look. It leaves out the output of checks, which can
// differ each time and would wake blocking queries.
func (src consulSource) output(e *catalog.Endpoint) string {
	if !e.Unhealthy() {
		return ""
	}
	hint := describe.HealthCause(e.Member.Name, e.Service.HealthCause, nil)
	if !e.Member.Self {
		return hint
	}
	return cmp.Or(src.registry.CrashCause(e.Service.Key()), hint)
}

// ServicesChanged implements consul.Source.
func (src consulSource) ServicesChanged(ctx context.Context, service string, index uint64) error {
	return src.catalog.ServicesChanged(ctx, service, index)
}

// consulNode converts m. Consul's API shows UnhealthyReason and Drain in the health of m's
// services, and a blocking query wakes only when the change index of a service rises. So these two
// fields must depend only on fields of m whose changes raise that index.
func consulNode(m cluster.Member) consul.Node {
	n := consul.Node{Name: m.Name, IP: m.Addr.Addr(), Port: m.Addr.Port(), Tags: m.Tags, RTT: m.RTT(), Self: m.Self}
	n.Drain = consul.Drain{Enabled: m.Draining, Reason: m.DrainReason}
	switch {
	case m.State != cluster.Alive:
		n.UnhealthyReason = "the peer is " + string(m.State)
	case m.Shadowed: // an older live member has the same name
		n.UnhealthyReason = "another live member has the same name"
	}
	return n
}
