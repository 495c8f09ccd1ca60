package agent_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

// startCandidate starts a candidate on n, using n's name as the candidate ID.
func startCandidate(w *testcluster.World, n *testcluster.Node, name string, c api.Candidacy) *api.Campaign {
	w.Helper()
	c.ID = n.Name
	s, err := n.Client().Stand(w.Context(), name, c)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(s.Close)
	return s
}

// waitForValue waits until get returns want, and returns how long that took.
func waitForValue(w *testcluster.World, within time.Duration, want string, get func() string) time.Duration {
	w.Helper()
	return w.Eventually(within, want, func() error {
		if got := get(); got != want {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// describeCandidates returns a function that lists the candidates as s last saw them.
func describeCandidates(s *api.Campaign) func() string {
	return func() string {
		var out []string
		for _, c := range s.Election().Candidates {
			out = append(out, fmt.Sprint(c.ID, c.Owned)+map[bool]string{true: " draining"}[c.Draining])
		}
		return strings.Join(out, ", ")
	}
}

// describeLeaders returns a function that lists the instances of db in rotation, as each of nodes sees them.
func describeLeaders(w *testcluster.World, nodes ...*testcluster.Node) func() string {
	return func() string {
		var out []string
		for _, n := range nodes {
			g, _ := n.Client().Service(w.Context(), "db", api.ServicesQuery{})
			if len(g.Instances) > 1 {
				w.Errorf("%s lists %d leaders, want at most 1", n.Name, len(g.Instances))
			}
			for _, i := range g.Instances {
				if i.Eligible {
					out = append(out, i.Node+"@"+i.Meta["fence"])
				}
			}
		}
		return strings.Join(out, " ")
	}
}

func TestElectionCandidatesOnDifferentHostsSeeOneAnother(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 10*time.Second)
		jobs := api.Candidacy{Shards: 4, Service: &api.ElectedService{Name: "jobs", Port: 9000}}
		a := startCandidate(w, nodes[0], "a/b", jobs)
		b := startCandidate(w, nodes[1], "a/b", jobs)
		b.Own([]api.Owned{{Shard: 3, Fence: 7}, {Shard: 1, Fence: 9}})
		const both = "p0[], p1[{1 9} {3 7}]"
		waitForValue(w, 100*time.Millisecond, both, describeCandidates(a))

		w.Sleep(time.Second)
		<-a.Changed()
		w.Sleep(time.Minute)
		if len(a.Changed()) > 0 {
			w.Error("Changed() fired although nothing changed")
		}

		for _, service := range []string{"", "jobs"} {
			if err := nodes[1].Client().Drain(w.Context(), service, ""); err != nil {
				w.Fatal(err)
			}
			waitForValue(w, 100*time.Millisecond, both+" draining", describeCandidates(a))
			if err := nodes[1].Client().Undrain(w.Context(), service); err != nil {
				w.Fatal(err)
			}
			waitForValue(w, 100*time.Millisecond, both, describeCandidates(a))
		}

		for _, end := range []func(){nodes[1].Kill, nodes[1].Stop} {
			end()
			waitForValue(w, time.Second, "p0[]", describeCandidates(a))
			nodes[1].Restart(nil)
			waitForValue(w, 5*time.Second, both, describeCandidates(a))
		}
		b.Close()
		waitForValue(w, 100*time.Millisecond, "p0[]", describeCandidates(a))
	})
}

func TestOnlyCandidateWithHigherFencingTokenIsLeader(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 10*time.Second)
		db := api.Candidacy{Service: &api.ElectedService{Name: "db", Port: 5432}}
		for i := range 5 { // the records are too large for a datagram
			db.Service.Tags = append(db.Service.Tags, fmt.Sprint(i, strings.Repeat("x", 250)))
		}
		old := startCandidate(w, nodes[0], "db", db)
		next := startCandidate(w, nodes[1], "db", db)
		old.Own([]api.Owned{{Fence: 1}})
		waitForValue(w, 50*time.Millisecond, "p0@1 p0@1 p0@1", describeLeaders(w, nodes...))

		// A drained host's instance stays in rotation for as long as it is the leader.
		if err := nodes[0].Client().Drain(w.Context(), "", ""); err != nil {
			w.Fatal(err)
		}
		w.Sleep(time.Second)
		waitForValue(w, 0, "p0@1 p0@1 p0@1", describeLeaders(w, nodes...))

		if err := nodes[0].Client().Undrain(w.Context(), ""); err != nil {
			w.Fatal(err)
		}

		// The old leader hangs, and never withdraws its claim.
		next.Own([]api.Owned{{Fence: 2}})
		waitForValue(w, 50*time.Millisecond, "p1@2 p1@2 p1@2", describeLeaders(w, nodes...))
		next.Close()
		nodes = append(nodes, w.Start(testcluster.Spec{Name: "late", Join: []string{nodes[0].Addr()}}))
		w.Sleep(time.Second)
		waitForValue(w, 0, "", describeLeaders(w, nodes...))

		old.Own([]api.Owned{{Fence: 3}})
		waitForValue(w, 50*time.Millisecond, "p0@3 p0@3 p0@3 p0@3", describeLeaders(w, nodes...))
	})
}

func TestOwnerPolicySelectsTheShardOwner(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := w.StartMany(2)
		w.Whole(nodes, 10*time.Second)
		next := func() string {
			n, err := nodes[0].Client().Next(w.Context(), api.NextQuery{Service: "jobs", Policy: api.PolicyOwner, Key: "123456789"})
			if p, ok := errors.AsType[*api.Problem](err); ok {
				return string(p.Kind())
			}
			return fmt.Sprint(n.Peers[0].Name, ":", n.Peers[0].Port)
		}
		waitForValue(w, 0, "no-owner", next)
		s := startCandidate(w, nodes[1], "jobs", api.Candidacy{Shards: 256, Service: &api.ElectedService{Name: "jobs", Port: 9000}, Owned: []api.Owned{{Shard: 1, Fence: 1}}})
		w.Sleep(time.Second)
		waitForValue(w, 0, "no-owner", next)
		all := make([]api.Owned, 256)
		for i := range all {
			all[i] = api.Owned{Shard: i, Fence: uint64(time.Now().UnixMicro())}
		}
		s.Own(all)
		waitForValue(w, 50*time.Millisecond, "p1:9038", next) // the CRC-32 of the key is 0xcbf43926
		n, err := nodes[0].Client().Next(w.Context(), api.NextQuery{Service: "jobs", Key: "123456789"})
		if err != nil || n.Policy != api.PolicyOwner || n.Peers[0].Port != 9038 {
			w.Errorf("Next with a key and no policy = %+v, %v; want the owner at port 9038", n, err)
		}
		set, err := nodes[0].Client().ShardSet(w.Context(), "jobs")
		if err != nil || len(set.Unowned) != 0 || set.Hosts[0].Owned != 256 || time.Since(*set.Shards[38].Since) > time.Second {
			w.Errorf("ShardSet = %+v, %v; want all 256 shards newly owned by one host", set, err)
		}
		s.Own(all[6:])
		w.Sleep(time.Second)
		metrics, _ := nodes[1].Client().Raw(w.Context(), http.MethodGet, "/metrics", nil, nil)
		for _, want := range []string{`peer_shards{cluster="peer"} 256`, `peer_shards_unowned{cluster="peer"} 6`, "peer_shards_owned 250"} {
			if !strings.Contains(string(metrics), want+"\n") {
				w.Errorf("the metrics lack %s", want)
			}
		}
	})
}

func TestInvalidCandidaciesAreRejected(t *testing.T) {
	t.Parallel()
	c := operatorClient(t, start(t, nil))
	web := func(port int, check string, tags ...string) *api.ElectedService {
		return &api.ElectedService{Name: "web", Port: port, Check: check, Tags: tags}
	}
	for want, bad := range map[string]api.Candidacy{
		"want 1 to 1024":           {ID: "a", Shards: 1025},
		"candidate is empty":       {},
		"shard 2: want 0 to 1":     {ID: "a", Shards: 2, Owned: []api.Owned{{Shard: 2, Fence: 1}}},
		"each shard once":          {ID: "a", Owned: []api.Owned{{Fence: 1}, {Fence: 2}}},
		"has the fence 0":          {ID: "a", Owned: []api.Owned{{}}},
		"want 1 to 65526":          {ID: "a", Shards: 10, Service: web(65527, "")},
		"name the port of shard 0": {ID: "a", Shards: 2, Service: web(80, "http://127.0.0.1/")},
		"want http://":             {ID: "a", Service: web(80, "127.0.0.1:80")},
		"its name is empty":        {ID: "a", Service: &api.ElectedService{Port: 80}},
		"use fewer shards":         {ID: "a", Shards: 1024, Service: web(80, "")},
	} {
		_, err := c.Stand(t.Context(), "jobs", bad)
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Status != http.StatusBadRequest || !strings.Contains(p.Detail+p.Fix, want) {
			t.Errorf("invalid candidacy: got %v, want a 400 with %q", err, want)
		}
	}
}

// Candidates follow the same ownership rules and quotas as registrations.
func TestCandidatesObeyOwnershipAndQuotas(t *testing.T) {
	t.Parallel()
	a := start(t, nil)
	stand := func(c *api.Client, name, service string, shards int) error {
		s, err := c.Stand(t.Context(), name, api.Candidacy{ID: "a", Shards: shards, Service: &api.ElectedService{Name: service, Port: 80}})
		if err == nil {
			t.Cleanup(s.Close)
		}
		return err
	}
	root := operatorClient(t, a)
	user := tcpClient(t, a)
	if err := errors.Join(stand(root, "db", "db", 0), root.Register(t.Context(), "web", api.Registration{Port: 1}), stand(user, "jobs", "jobs", 256)); err != nil {
		t.Fatal(err)
	}
	_, own := user.Raw(t.Context(), http.MethodPut, "/v1/elections/db/candidates/a", nil, []byte(`{"owned":[]}`))
	for what, err := range map[string]error{
		"another's election":              stand(user, "db", "other", 0),
		"another's service":               stand(user, "other", "web", 0),
		"another's candidate":             own,
		"an instance of another's leader": user.Register(t.Context(), "db", api.Registration{Port: 1}),
		"more than half of the room":      stand(user, "more", "more", 100),
	} {
		if kindOf(err) != "403 not-allowed" {
			t.Errorf("forbidden request (%s): error = %v, want 403 not-allowed", what, err)
		}
	}
}
