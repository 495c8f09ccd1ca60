package agent

import (
	"context"
	"errors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/doctor"
)

// Diagnose finds out why no agent runs on this host. It checks the settings in src, and
// the ports, data dir and Redis that they name, as the user of this process.
func Diagnose(ctx context.Context, src Sources) api.Diagnosis {
	e, err := Load(src)
	return doctor.DiagnoseHost(ctx, e.Config.doctorSettings(err))
}

// doctorSettings returns the settings of c that a diagnosis (`peer doctor`) tests. err is the
// error from loading c, or nil.
func (c Config) doctorSettings(err error) doctor.Settings {
	s := doctor.Settings{
		Name: c.Name, Gossip: c.cluster(resolved{}), HTTP: c.HTTP.Addr, DNS: c.DNS.Addr, Consul: c.Consul.Addr,
		Metrics: c.Metrics.Addr, Redis: c.locks(), Err: err,
	}
	for _, w := range c.warnings {
		if errors.Is(w.Err, config.ErrConsulDefaults) {
			s.Notes = append(s.Notes, w.Error())
		} else {
			s.Warnings = append(s.Warnings, w.Error())
		}
	}
	if c.Seams.FS == nil {
		s.DataDir = c.configuredDataDir()
	}
	return s
}
