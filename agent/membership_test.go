package agent

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/cluster"
)

// The agent's own join is in the feed as soon as membership has started. Components that start
// later, such as the lock client, cannot add an event ahead of it.
func TestOwnJoinIsTheFirstEvent(t *testing.T) {
	cfg := Config{Name: "a"}.withDefaults()
	ms := &membership{cfg: &cfg, logger: hclog.NewNullLogger()}
	services := registry.Open(registry.Config{Node: cfg.Name, Logger: ms.logger})
	defer services.Close()
	noWait, cancel := context.WithCancel(t.Context())
	cancel()

	if err := ms.start(cluster.Config{Name: cfg.Name, Bind: "127.0.0.1:0"}, services, nil); err != nil {
		t.Fatal(err)
	}
	defer ms.kill()
	events, err := ms.feed.Events(noWait, api.EventID{})
	if err != nil {
		t.Fatalf("the feed is empty after start: %v", err)
	}
	if e := events[0]; e.Seq != 1 || e.Type != api.EventJoined || e.Member.Name != "a" {
		t.Errorf(`the first event is %+v, want the join event of member "a"`, e)
	}
}
