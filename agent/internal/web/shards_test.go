package web

import (
	"fmt"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestMemberRowCollapsesHealthyShardsIntoOneTag(t *testing.T) {
	m := api.Member{Name: "a", State: api.StateAlive}
	for i, health := range []api.ServiceHealth{"", api.HealthCritical, "", ""} {
		m.Services = append(m.Services, api.Service{ID: fmt.Sprint("jobs/", i), Name: "web", Health: health, Meta: map[string]string{"shard": fmt.Sprint(i), "fence": "1"}})
	}
	tags := NewView(Snapshot{Members: api.Members{Members: []api.Member{m}}}).Members.Rows[0].Tags
	if len(tags) != 2 || tags[0].Text != "web: 3 shards" || tags[1].Text != "web (jobs/1) critical" {
		t.Errorf("tags = %v, want one for the 3 healthy shards and one for the critical shard", tags)
	}
}
