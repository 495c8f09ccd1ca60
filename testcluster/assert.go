package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Detection returns the longest time that memberlist alone needs to declare a silent peer
// dead on every member, in a cluster of n with LAN timing and no other faults. A member
// probes every other member once per round, in a new random order, so it may suspect the peer
// only after 2(n-1) seconds. The suspicion lasts 4·max(1, log10 n) seconds if two other
// members confirm it, and six times as long if none does. Gossip sends each message to a
// few random members, so in a small cluster a confirmation may not arrive. The median is
// 6 s with five members.
func Detection(n int) time.Duration {
	probeSeconds := 2 * float64(n-1)
	suspicionSeconds := 24 * math.Max(1, math.Log10(float64(n)))
	return time.Duration((probeSeconds + suspicionSeconds) * float64(time.Second))
}

// loadAllowance is added to timeouts in real time, because a busy machine may delay an agent or the
// test by that much.
const loadAllowance = 4 * time.Second

// Limit returns the timeout for an operation that takes d on an idle machine: d in virtual
// time, and a few seconds more in real time.
func (w *World) Limit(d time.Duration) time.Duration {
	if w.Name == "virtual" {
		return d
	}
	return d + loadAllowance
}

// Eventually polls cond until it returns nil, and returns the elapsed time. It fails the test
// at once if that takes longer than w.Limit(within).
func (w *World) Eventually(within time.Duration, description string, cond func() error) time.Duration {
	w.Helper()
	within = w.Limit(within)
	start := time.Now()
	for {
		err := cond()
		took := time.Since(start)
		if err == nil {
			return took
		}
		if took > within {
			w.Fatalf("%s: not within %v: %v", description, within, err)
		}
		time.Sleep(min(max(within/500, 2*time.Millisecond), 50*time.Millisecond))
	}
}

// Never asserts that cond never returns an error. It polls cond for the duration during, and fails
// the test at the first error.
func (w *World) Never(during time.Duration, description string, cond func() error) {
	w.Helper()
	interval := min(max(during/200, 2*time.Millisecond), 100*time.Millisecond)
	for end := time.Now().Add(during); time.Now().Before(end); time.Sleep(interval) {
		if err := cond(); err != nil {
			w.Fatalf("%s: %v", description, err)
		}
	}
}

// Members returns observer's member list, keyed by name. If two members share a name, the map
// contains the one that load balancing may select (Member.Eligible).
func (w *World) Members(observer *Node) (map[string]api.Member, error) {
	ctx, cancel := context.WithTimeout(w.Context(), 5*time.Second)
	defer cancel()
	doc, err := observer.client.Members(ctx, api.MembersQuery{})
	if err != nil {
		return nil, fmt.Errorf("members of %s: %w", observer.Name, err)
	}
	out := map[string]api.Member{}
	for _, m := range doc.Members {
		if old, ok := out[m.Name]; !ok || !old.Eligible {
			out[m.Name] = m
		}
	}
	return out, nil
}

// Status returns the status of observer's agent. The test fails if the agent does not answer.
func (w *World) Status(observer *Node) api.Status {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), 5*time.Second)
	defer cancel()
	s, err := observer.client.Status(ctx)
	if err != nil {
		w.Fatalf("status of %s: %v", observer.Name, err)
	}
	return s
}

// AllSee waits until every observer lists the named member in the given state, and returns the
// elapsed time. The state may include a cause, in the form "STATE, CAUSE".
func (w *World) AllSee(observers []*Node, name, state string, within time.Duration) time.Duration {
	w.Helper()
	return w.Eventually(within, fmt.Sprintf("all see %s %s", name, state), func() error {
		for _, n := range observers {
			all, err := w.Members(n)
			if err != nil {
				return err
			}
			m, ok := all[name]
			if got := stateOf(m, ok); got != state && got != state+", "+string(m.Cause) {
				return fmt.Errorf("%s sees %s %s", n.Name, name, got)
			}
		}
		return nil
	})
}

// stateOf formats a member's state and its cause, for comparisons and failure messages.
func stateOf(m api.Member, known bool) string {
	switch {
	case !known:
		return "not at all"
	case m.Cause != "":
		return string(m.State) + ", " + string(m.Cause)
	}
	return string(m.State)
}

// Whole waits until the cluster has converged: every node lists exactly the given nodes as alive.
// It returns the time that took. Before it returns, it also waits until every node has finished
// joining, and so answers requests to select a peer.
func (w *World) Whole(nodes []*Node, within time.Duration) time.Duration {
	w.Helper()
	todo := slices.Clone(nodes)
	took := w.Eventually(within, fmt.Sprintf("%d peers see one another", len(nodes)), func() error {
		for len(todo) > 0 {
			s, err := todo[0].client.Status(w.Context())
			if err != nil {
				return err
			}
			if s.Cluster.Alive != len(nodes) {
				return fmt.Errorf("%s sees %d alive, want %d", todo[0].Name, s.Cluster.Alive, len(nodes))
			}
			todo = todo[1:]
		}
		return nil
	})
	for _, n := range nodes {
		if len(nodes) > 1 {
			w.waitJoined(n)
		}
		all, err := w.Members(n)
		if err != nil {
			w.Fatal(err)
		}
		for _, other := range nodes {
			if m, ok := all[other.Name]; stateOf(m, ok) != "alive" || !m.Eligible {
				w.Errorf("%s sees %s %s", n.Name, other.Name, stateOf(m, ok))
			}
		}
	}
	return took
}

// waitJoined waits until n's "joined" check passes. An agent lists a member before it has
// received the member's tags and services, and waits up to a second for them.
func (w *World) waitJoined(n *Node) {
	w.Helper()
	w.Eventually(5*time.Second, n.Name+" has joined", func() error {
		s, err := n.client.Status(w.Context())
		if err != nil {
			return err
		}
		for _, c := range s.Checks {
			if c.Name == "joined" && c.Status == api.CheckFail {
				return errors.New(c.Text)
			}
		}
		return nil
	})
}

// Turn asks node's agent to select the next peer in round-robin order. It returns the peer's name,
// or "" if no peer is live.
func (w *World) Turn(node *Node) string {
	w.Helper()
	next, err := node.client.Next(w.Context(), api.NextQuery{})
	var p *api.Problem
	switch {
	case errors.As(err, &p) && p.Kind() == api.KindNoPeers:
		return ""
	case err != nil:
		w.Fatalf("turn at %s: %v", node.Name, err)
	}
	return next.Peers[0].Name
}

// Rotation checks round-robin selection on node: three rounds must select each peer in want
// exactly three times.
func (w *World) Rotation(node *Node, want []*Node) {
	w.Helper()
	got := map[string]int{}
	for range 3 * len(want) {
		got[w.Turn(node)]++
	}
	for _, n := range want {
		if got[n.Name] != 3 {
			w.Errorf("3 rounds of turns at %s: %v, want 3 of each of %s", node.Name, got, strings.Join(Names(want), " "))
			return
		}
	}
}
