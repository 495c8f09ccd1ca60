package robustness

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

type silentLogger struct{}

func (silentLogger) Printf(context.Context, string, ...any) {}

func TestMain(m *testing.M) {
	redis.SetLogger(silentLogger{}) // the observer keeps dialling servers that are down
	m.Run()
	testenv.RemoveBinary()
}

// TestRandomOverlappingFaults runs the plan in PEER_TEST_PLAN, or else the seed's plan for the duration in
// PEER_TEST_SOAK.
func TestRandomOverlappingFaults(t *testing.T) {
	text, soak := os.Getenv("PEER_TEST_PLAN"), os.Getenv("PEER_TEST_SOAK")
	if text == "" && soak == "" {
		t.Skip("by hand: it takes as long as PEER_TEST_SOAK says, such as 150s")
	}
	lasts, err := time.ParseDuration(cmp.Or(soak, "0s"))
	if err != nil {
		t.Fatal("PEER_TEST_SOAK is invalid:", err)
	}
	plan := mustParse(t, text)
	if len(plan.Faults) == 0 {
		random := planOfSeed(slow.Seed(), lasts)
		plan.Faults = random.Faults
		plan.DiskSync = plan.DiskSync || random.DiskSync
		plan.Lone = random.Lone
	}
	wantNoViolation(t, play(t, plan))
}

func TestWrittenPlansKeepTheWorkRunning(t *testing.T) {
	slow.Full(t)
	for name, text := range map[string]string{
		"a replica never finishes its sync": "disk-sync 1,35,stuck,c,-",
		"a lone server loses its locks":     "lone 1,0,flush,a,- 12,0,evict,a,volatile-lru 23,0.5,kill,a,redis 34,0.5,wipe,a,-",
		"a restart overlaps":                "lone 1,9,overlap,a,-",
		"switches end early":                "1,0,switch,primary,- 17,0.6,switch,primary,INT 33,0.6,switch,primary,KILL",
		// Requests for a lock are the only long packets. One that starts with the fault is withdrawn after
		// 2.5 s, and TCP sends it again after 3 s. The other work on b would share its connection.
		"a withdrawal overtakes its request": `agent-only
			0,25,stop,b,leader 0,25,stop,b,shards 0,25,stop,b,queued 0,25,stop,b,polled 0,25,stop,b,semaphore 0,25,stop,b,python 0,25,stop,b,node
			0,4.2,stop,b,private 4,2.8,mtu,b,350 14,4.2,stop,b,private 18,2.8,mtu,b,350`,
		// The first two faults make a the leader, and the next two prevent a failover. The standbys' agents
		// then get the handover only after Redis has frozen.
		"Redis falls silent as it hands over": `two-holders agent-only obedient
			0,4,stop,b,leader 0,4,stop,c,leader 5,12,stop,b,sentinel 5,12,stop,c,sentinel
			8.3,0.5,freeze,b,agent 8.3,0.5,freeze,c,agent 8.4,8,kill,a,leader 8.7,5,freeze,a,redis`,
	} {
		t.Run(name, func(t *testing.T) { wantNoViolation(t, play(t, mustParse(t, text))) })
	}
}

// The primary's host is cut off, and keeps its own holders running while the others fail over.
func TestPartitionGivesTwoHoldersIfThatIsAllowed(t *testing.T) {
	slow.Full(t)
	h := play(t, mustParse(t, "two-holders 1,25,cut,a,all"))
	if found := Check(h); !slices.ContainsFunc(found, func(v Violation) bool { return v.Rule == "too many holders" }) {
		t.Errorf("violations = %v, want too many holders", found)
	}
}

func mustParse(t *testing.T, text string) Plan {
	t.Helper()
	plan, err := ParsePlan(text)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// play runs a plan on a new cluster, and fails the test unless the cluster recovers.
func play(t *testing.T, plan Plan) History {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("again: PEER_TEST_SEED=%d PEER_TEST_PLAN='%v'", slow.Seed(), plan)
		}
	})
	c := startCluster(t, plan, rand.New(rand.NewPCG(slow.Seed(), 1)))
	c.inject(plan.Faults)
	h := c.checkRecovery()
	t.Logf("seed %d: %s", slow.Seed(), Summary(h))
	return h
}

func wantNoViolation(t *testing.T, h History) {
	t.Helper()
	found := Check(h)
	for _, v := range found {
		t.Error(v)
	}
	if len(found) > 0 {
		t.Log("before the first violation:\n" + Timeline(h, found[0]))
	}
}
