package outages

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

type loneMember struct{}

func (loneMember) View() *cluster.View  { return &cluster.View{} }
func (loneMember) Stats() cluster.Stats { return cluster.Stats{} }

func TestKilledAgentsBlindSpotStartsAtItsLastWrite(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cfg := Config{Name: "a", DataDir: "/data", FS: new(memfs.FS), Now: time.Now, Logger: hclog.NewNullLogger()}
		if err := cfg.FS.MkdirAll(cfg.DataDir); err != nil {
			t.Fatal(err)
		}
		r := Open(cfg)
		r.Start(loneMember{})
		time.Sleep(5 * time.Hour)
		r.Kill()

		got := Open(cfg).Outages().Outages
		if len(got) != 1 || got[0].Cause != api.OutageDown || !got[0].StartInexact || time.Since(got[0].Start) > touchEvery+samplePause {
			t.Errorf("recorded %+v, want an inexact blind spot of at most ten minutes", got)
		}
		cfg.Name = "from-the-same-image"
		if got := Open(cfg).Outages().Outages; len(got) != 0 {
			t.Errorf("an agent of another name has the outages %+v, want none", got)
		}
	})
}
