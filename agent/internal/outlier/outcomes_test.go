package outlier

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
)

// A report with impossible counts is rejected entirely, and the error includes the count.
func TestReportWithImpossibleCountsIsRejected(t *testing.T) {
	v := &cluster.View{Index: 1, Members: []cluster.Member{{Name: "a", Instance: 1, Index: 1, State: cluster.Alive, Services: []cluster.Service{{Name: "web"}}}}}
	d := New(Config{State: catalog.New(catalog.Config{View: func() *cluster.View { return v }}).State})
	for _, o := range []api.InstanceOutcomes{
		{Node: "a", Requests: -1}, {Node: "a", Requests: 1, Failed: -1}, {Node: "a", Requests: 1, Failed: 2}, {Node: "a", Requests: 1e7 + 1},
	} {
		err := d.ReportOutcomes("web", api.Outcomes{Instances: []api.InstanceOutcomes{{Node: "a", Requests: 5}, o}})
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != api.KindBadRequest || !strings.Contains(p.Detail, fmt.Sprint(o.Requests)) {
			t.Errorf("ReportOutcomes(%+v) = %v, want a bad request that includes the count", o, err)
		}
	}
	if counts := d.takeCounts(); len(counts) != 0 {
		t.Errorf("counts after rejected reports = %v, want none", counts)
	}
	err := d.ReportOutcomes("web", api.Outcomes{Instances: []api.InstanceOutcomes{{Node: "a", Requests: 5, Failed: 2}}})
	if got := d.takeCounts()["web"][d.cfg.State().Find("web").Endpoints[0]]; err != nil || got != (Count{5, 2}) {
		t.Errorf("count after a valid ReportOutcomes = %v, error %v; want 5 requests, of which 2 failed", got, err)
	}
}
