package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
)

// ServiceConfig is a service of this host in peer.yaml.
type ServiceConfig struct {
	ID     string            `yaml:"id"` // unique on this host; default: the name
	Name   string            `yaml:"name"`
	Port   uint16            `yaml:"port"`
	Addr   string            `yaml:"addr"` // default: this host's own address
	Tags   []string          `yaml:"tags"`
	Weight *int              `yaml:"weight"` // 1 to 1000; default 1
	Meta   map[string]string `yaml:"meta"`
	Check  CheckConfig       `yaml:"check,omitempty"` // default: none; only the port is watched
	Checks []CheckConfig     `yaml:"checks"`          // further checks; the worst result counts
	Local  bool              `yaml:"local"`           // for programs on this host only; not announced to other hosts

	// ExpireAfter stops announcing the instance when it has been critical for so long. It is
	// announced again when its checks pass. Default: never.
	ExpireAfter time.Duration `yaml:"expire_after,omitempty"`
}

// toService converts c to the registry's type, without validating it.
func (c ServiceConfig) toService() registry.Service {
	s := registry.FromAPI(c.Name, api.Registration{ID: c.ID, Port: c.Port, Addr: c.Addr, Tags: c.Tags, Weight: c.Weight, Meta: c.Meta, Local: c.Local})
	s.ExpireAfter = c.ExpireAfter
	if c.Check != (CheckConfig{}) {
		s.Checks = append(s.Checks, c.Check.spec())
	}
	for _, k := range c.Checks {
		s.Checks = append(s.Checks, k.spec())
	}
	return s
}

// errorPath returns the YAML path, relative to c, of the value that e is about, such as
// ".checks[1].http".
func (c ServiceConfig) errorPath(e *registry.FieldError) string {
	check := ""
	switch single := c.Check != (CheckConfig{}); {
	case e.Check < 0: // the error is not about a check
	case !single:
		check = fmt.Sprintf(".checks[%d]", e.Check)
	case e.Check > 0:
		check = fmt.Sprintf(".checks[%d]", e.Check-1)
	default:
		check = ".check"
	}
	return strings.TrimSuffix(check+"."+e.Field, ".")
}

// singleHost reports whether gossip is bound to loopback, so that all members run on this
// host.
func (c Config) singleHost() bool {
	host, _, err := net.SplitHostPort(cmp.Or(c.Bind, cluster.DefaultBind(c.EncryptFile != "")))
	return err == nil && registry.IsLoopback(host) && c.Advertise == ""
}

// services validates and converts c.Services. The error lists all invalid values.
func (c Config) services() ([]registry.Service, error) {
	var out []registry.Service
	var errs []error
	seen := map[string]bool{}
	checkIDs := map[string]bool{} // must be unique on the host: Consul's API addresses a check by id alone
	for i, sc := range c.Services {
		path := fmt.Sprintf("services[%d]", i)
		s := sc.toService()
		for _, e := range s.Validate(c.singleHost()) {
			errs = append(errs, config.Wrong(path+sc.errorPath(e), e))
		}
		if seen[s.Key()] {
			errs = append(errs, config.Wrong(path+".name",
				fmt.Errorf("service %q: the id %q is used twice; give each instance its own id", text.Clip(s.Name), text.Clip(s.Key()))))
		}
		for _, k := range s.Checks {
			if k.ID != "" && checkIDs[k.ID] && !seen[s.Key()] {
				errs = append(errs,
					config.Wrong(path, fmt.Errorf("service %q: the check id %q is used twice; give each check its own id", text.Clip(s.Name), text.Clip(k.ID))))
			}
			checkIDs[k.ID] = true
		}
		seen[s.Key()] = true
		out = append(out, s)
	}
	return out, errors.Join(errs...)
}

// Tags returns the tags of this host, each with its origin.
func (ms *membership) Tags() api.Tags { return ms.registry.Tags() }

// ChangeTags sets and unsets tags of this host.
func (ms *membership) ChangeTags(_ context.Context, q api.TagsRequest) (api.Tags, error) {
	return ms.registry.ChangeTags(q)
}

// Drain takes a service of this host out of load balancing, or puts it back. An empty name selects
// the whole host. Requests in progress continue, and the agent stays ready.
func (ms *membership) Drain(_ context.Context, name string, q api.DrainRequest) (api.Drain, error) {
	stored, err := ms.registry.Drain(name, q)
	if err != nil {
		return api.Drain{}, err
	}
	out := api.Drain{Schema: api.SchemaDrain, Node: ms.cfg.Name, Service: name, Draining: q.Draining, Reason: q.Reason, Kept: stored}
	if q.UntilReboot {
		out.Reason, out.UntilReboot = ms.registry.HostDrain()
	}
	if !q.Draining && name == "" {
		out.StillDrained = ms.registry.DescribeDrains()
	}
	if !q.Draining {
		out.StillOut = ms.catalog.ExplainOutOfRotation(ms.cfg.Name, name)
	}
	return out, nil
}
