package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// podSeed is the name of the headless Service in the Kubernetes example.
const podSeed = "peer-gossip"

// startPods starts n agents with the Kubernetes example's settings. They are not in DNS yet.
func startPods(w *World, prefix string, n int) (pods []*Node) {
	for i := range n {
		pods = append(pods, w.Start(Spec{Name: fmt.Sprint(prefix, i), Join: []string{"dns+" + podSeed}, Config: func(c *agent.Config) {
			c.Ephemeral = true
			c.AloneAfter = 15 * time.Second
			c.DataDir = ""
		}}))
	}
	return pods
}

// clusterProblem returns an error if the status of any node reports a problem with the cluster.
func clusterProblem(w *World, nodes []*Node) error {
	unexpected := func(w api.Warning) bool { return w.Code != "gossip_unencrypted" }
	for _, n := range nodes {
		if s := w.Status(n); !s.Verdict.OK || slices.ContainsFunc(s.Warnings, unexpected) {
			return fmt.Errorf("%s says %q, and warns of %v", n.Name, s.Verdict.Text, s.Warnings)
		}
	}
	return nil
}

func TestFirstPodIsReadyAlone(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		first := startPods(w, "first", 1)
		w.Resolve(podSeed, first...)
		patient := w.Start(Spec{Name: "patient", Join: []string{"nobody"}})
		want := func(n *Node, ready bool) {
			w.Helper()
			h, err := n.Client().Ready(w.Context())
			_, unsettled := n.Client().Next(w.Context(), api.NextQuery{})
			if err != nil || h.OK != ready || (unsettled == nil) != ready {
				w.Errorf("%s: Ready = %+v, %v and Next's error = %v, want ready = %v", n.Name, h, err, unsettled, ready)
			}
		}
		w.Sleep(14900 * time.Millisecond)
		want(first[0], false)
		w.Sleep(100 * time.Millisecond)
		want(first[0], true)
		if err := clusterProblem(w, first); err != nil {
			w.Error(err)
		}
		w.Sleep(time.Minute)
		want(patient, false)
		// The second pod has no seed, so the first pod has to contact it.
		both := append(first, w.Start(Spec{Name: "second"}))
		w.Resolve(podSeed, both...)
		w.Whole(both, 3*time.Second)
	})
}

// All pods are replaced while DNS still returns the old addresses, where dials time out. The new
// pods converge soon after DNS catches up.
func TestClusterConvergesAfterAllPodsAreReplaced(t *testing.T) {
	slow.Simulation(t)
	for _, tt := range []struct {
		old, new int
		lag      time.Duration
	}{
		{3, 3, 10 * time.Millisecond},
		{3, 3, 31 * time.Second},
		{64, 8, 10 * time.Millisecond},
		{64, 8, 21 * time.Second},
	} {
		t.Run(fmt.Sprintf("%d by %d, DNS %v late", tt.old, tt.new, tt.lag), func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				var old []*Node
				for i := range tt.old {
					old = append(old, w.Place(Spec{Name: fmt.Sprint("old", i)}))
					old[i].Host().PowerOff()
				}
				w.Resolve(podSeed, old...)
				pods := startPods(w, "new", tt.new)
				w.Sleep(tt.lag)
				w.Resolve(podSeed, pods...)
				w.Logf("converged after %v", w.Whole(pods, 5*time.Second))
				w.Eventually(time.Second, "no pod reports a problem", func() error { return clusterProblem(w, pods) })
			})
		})
	}
}

func TestScaleDownForgetsRemovedPods(t *testing.T) {
	slow.Simulation(t)
	for _, tt := range []struct {
		name string
		keep int
		end  func(*Node)
	}{
		{"stopped", 2, (*Node).Stop},
		{"killed", 2, (*Node).Kill},
		{"silent", 3, (*Node).PowerOff},
		{"silent but one", 1, (*Node).PowerOff},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				pods := startPods(w, "pod", 5)
				w.Resolve(podSeed, pods...)
				w.Whole(pods, 5*time.Second)
				w.Sleep(5 * time.Second)
				start := time.Now()
				rest := pods[:tt.keep]
				for _, n := range pods[tt.keep:] {
					tt.end(n)
				}
				w.Resolve(podSeed, rest...)
				w.Sleep(45 * time.Second)
				if m, err := rest[0].Client().Member(w.Context(), "pod4"); err != nil || !m.Ephemeral || m.Eligible {
					w.Errorf("Member(pod4) after 45 s = %+v, %v, want it ephemeral and ineligible", m, err)
				}
				if err := clusterProblem(w, rest); err != nil && tt.keep > 1 { // a lone survivor may report being cut off
					w.Errorf("cluster problem after 45 s = %v, want none", err)
				}
				w.Sleep(5*time.Minute - time.Since(start))
				if err := clusterProblem(w, rest); err != nil {
					w.Error(err)
				}
				for _, n := range rest {
					if all, err := w.Members(n); err != nil || len(all) != tt.keep {
						w.Errorf("Members on %s = %v (error: %v), want %d members", n.Name, all, err, tt.keep)
					}
				}
				told := w.Events(start, func(s testcluster.Seen) bool { return s.By == "pod0" && s.Event.Type == api.EventForgotten })
				if len(told) != len(pods)-tt.keep {
					w.Errorf("EventForgotten events = %v, want one for each removed pod", told)
				}
			})
		})
	}
}

func TestPodsRejoinAfterPartition(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *World) {
		pods := startPods(w, "pod", 4)
		w.Resolve(podSeed, pods...)
		w.Whole(pods, 5*time.Second)
		w.Cut(pods[:2], pods[2:])
		w.AllSee(pods[:2], "pod3", "not at all", 2*time.Minute)
		w.Sleep(3 * time.Minute)
		w.Heal()
		w.Logf("converged after %v", w.Whole(pods, 40*time.Second))
	})
}

func TestForgettingFailedMembersRemovesThemEverywhere(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		nodes := w.StartMany(5)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(2 * time.Second)
		nodes[2].Kill()
		nodes[3].Stop()
		w.AllSee(nodes[:2], "p2", "failed", 5*time.Second)
		nodes[4].Pause()
		w.AllSee(nodes[:2], "p4", "suspect", 5*time.Second)
		for _, want := range [][]string{{"p2 failed", "p3 left"}, nil} {
			f, err := nodes[1].Client().ForgetFailed(w.Context())
			var got []string
			for _, m := range f.Members {
				got = append(got, m.Name+" "+string(m.State))
			}
			if err != nil || !slices.Equal(got, want) {
				w.Errorf("forgotten members = %q, %v, want %q", got, err, want)
			}
		}
		nodes[4].Resume()
		rest := testcluster.Without(nodes, nodes[2], nodes[3])
		w.Eventually(10*time.Second, "all members have forgotten the failed ones", func() error {
			for _, n := range rest {
				if all, err := w.Members(n); err != nil || len(all) != len(rest) {
					return errors.Join(err, fmt.Errorf("%s lists %v", n.Name, all))
				}
			}
			return clusterProblem(w, nodes[:2])
		})
	})
}

// The last hosts of a cluster lose power. Doctor runs before anyone has noticed, while they are
// suspect, or after they have failed.
func TestLostEphemeralHostsAreReportedOnlyAsAPossiblePartition(t *testing.T) {
	for _, tt := range []struct {
		size, lost    int
		ephemeral, ok bool
	}{{3, 1, true, true}, {6, 2, true, true}, {5, 2, true, false}, {3, 1, false, false}} {
		for _, state := range []string{"alive", "suspect", "failed"} {
			t.Run(fmt.Sprintf("%d of %d, ephemeral %t, %s", tt.lost, tt.size, tt.ephemeral, state), func(t *testing.T) {
				testcluster.Virtual(t, func(w *World) {
					nodes := w.StartMany(1)
					configure := func(c *agent.Config) { c.Ephemeral = tt.ephemeral }
					for i := 1; i < tt.size; i++ {
						nodes = append(nodes, w.Start(Spec{Name: fmt.Sprint("spot", i), Join: []string{nodes[0].Addr()}, Config: configure}))
					}
					w.Whole(nodes, 5*time.Second)
					w.Sleep(5 * time.Second)
					lost := nodes[tt.size-tt.lost:]
					for _, n := range lost {
						n.PowerOff()
					}
					for _, n := range lost {
						w.AllSee(nodes[:1], n.Name, state, time.Minute)
					}
					if v := w.Status(nodes[0]).Verdict; state == "suspect" && v.OK != tt.ok {
						w.Errorf("verdict = %+v, want OK = %t", v, tt.ok)
					}
					client := nodes[0].Client()
					reclaimed := 0
					if tt.ok && state == "failed" {
						reclaimed = tt.lost
					}
					want := fmt.Sprintf(`peer_members_reclaimed{cluster="peer"} %d`, reclaimed)
					metrics, err := client.Raw(w.Context(), http.MethodGet, "/metrics", nil, nil)
					if err != nil || !strings.Contains(string(metrics), want) {
						w.Errorf("the metrics lack %s (error: %v)", want, err)
					}
					d, err := client.Doctor(w.Context(), "")
					if err != nil || (len(d.Findings) == 0) != tt.ok {
						w.Errorf("findings = %+v, %v, want doctor to pass = %t", d.Findings, err, tt.ok)
					}
					d, err = client.Doctor(w.Context(), lost[0].Name)
					if err != nil || len(d.Findings) == 0 {
						w.Errorf("Doctor(%s) = %+v, %v, want a finding", lost[0].Name, d, err)
					}
				})
			})
		}
	}
}
