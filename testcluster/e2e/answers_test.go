package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// handle runs a handler for the named event on n until stop is called. The handler responds after
// the delay took.
func handle(w *World, n *Node, name string, took time.Duration, code int, output string) (stop func()) {
	ctx, stop := context.WithCancel(w.Context())
	h := n.Client().Handler(name)
	go func() {
		for e := range h.Follow(ctx, api.EventID{}) {
			if e.User == nil || e.User.Name != name || e.User.WaitMS == 0 {
				continue
			}
			select {
			case <-time.After(took):
				_ = h.Answer(ctx, e.User.ID, code, []byte(output)) // an error shows up in the member's result
			case <-ctx.Done():
			}
		}
	}()
	return stop
}

// answersTo sends an event from n, and returns the results by member and how long they took.
func answersTo(w *World, n *Node, r api.SendRequest, wait time.Duration) (map[string]api.Answer, time.Duration) {
	w.Helper()
	began := time.Now()
	got := map[string]api.Answer{}
	for a, err := range n.Client().SendAndWait(w.Context(), r, wait) {
		if err != nil {
			w.Fatal(err)
		}
		was := got[a.Node].Status
		isFirst := was == ""
		followsFinal := !isFirst && was != api.AnswerWaiting
		if (a.Status == api.AnswerWaiting) != isFirst || followsFinal {
			w.Errorf("the answer of %s is %s after %q, want waiting and then one final status", a.Node, a.Status, was)
		}
		got[a.Node] = a
	}
	return got, time.Since(began)
}

func wantAnswers(w *World, got map[string]api.Answer, want map[string]string) {
	w.Helper()
	short := map[string]string{}
	for name, a := range got {
		short[name] = string(a.Status)
		if a.ExitCode != nil {
			short[name] = fmt.Sprint(*a.ExitCode)
		}
		if a.Output != "" {
			short[name] += " " + a.Output
		}
	}
	if !maps.Equal(short, want) {
		w.Errorf("answers:\ngot  %q\nwant %q", short, want)
	}
}

func TestEventSenderGetsEachHandlersAnswer(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(7)
		w.Whole(p, 5*time.Second)
		handle(w, p[0], "deploy", 0, 0, "done")
		handle(w, p[1], "deploy", 0, 3, "first ")
		handle(w, p[1], "deploy", time.Second, 0, "second")
		handle(w, p[2], "other", 0, 0, "")
		handle(w, p[3], "deploy", 0, 0, "")
		time.AfterFunc(1500*time.Millisecond, handle(w, p[3], "deploy", time.Hour, 0, ""))
		handle(w, p[4], "deploy", 0, -1, "")
		handle(w, p[5], "deploy", 0, -1, "")
		handle(w, p[5], "deploy", 0, 1, "")
		handle(w, p[6], "deploy", 0, 0, "\x00\xff")
		w.Sleep(time.Second)
		got, took := answersTo(w, p[0], api.SendRequest{Name: "deploy"}, time.Minute)
		wantAnswers(w, got, map[string]string{
			"p0": "0 done", "p1": "3 first second", "p2": "no_handler", "p3": "no_handler", "p4": "no_handler", "p5": "1", "p6": "0 \x00\ufffd",
		})
		if took > time.Second+10*time.Millisecond {
			t.Errorf("the answers took %v, want the 1s of the slowest handler", took)
		}

		// The limit falls inside p1's "é", so its output is cut before that character; p2's output fits
		// exactly. The padding is the worst case for JSON, at six bytes per control character.
		long := strings.Repeat("\x01", api.MaxOutput-1)
		handle(w, p[1], "long", 0, 0, long+"é and more")
		handle(w, p[2], "long", 0, 0, long+"x")
		w.Sleep(time.Second)
		got, _ = answersTo(w, p[0], api.SendRequest{Name: "long"}, time.Minute)
		a := got["p1"]
		b := got["p2"]
		if a.Output != long || !a.Truncated || b.Output != long+"x" || b.Truncated {
			t.Errorf("p1's output has %d bytes, truncated = %v (want true); p2's output has %d bytes, truncated = %v (want false)", len(a.Output), a.Truncated, len(b.Output), b.Truncated)
		}
	})
}

func TestEventAnswersReportMembersThatFail(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(7)
		w.Whole(p, 5*time.Second)
		for _, n := range p {
			handle(w, n, "deploy", 20*time.Second, 0, "")
		}
		handle(w, p[5], "deploy", time.Hour, 0, "")
		p[1].Kill()
		p[2].Stop()
		// Simulate a member whose version cannot respond to events.
		host := w.Intruder()
		old, err := cluster.Start(cluster.Config{
			Name: "old", Bind: host.String() + ":7946", Seeds: []string{p[0].Addr()}, Label: "peer", Insecure: true, Network: host, Rand: w.Net().Rand(),
			OnTold: func(cluster.Instance, []byte) {
				t.Error("the old member received a message type that it does not support")
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer old.Close()
		w.Sleep(5 * time.Second)
		time.AfterFunc(time.Second, p[3].Host().PowerOff)
		time.AfterFunc(time.Second, p[4].Host().Crash)
		// p6's first attempts to respond are lost.
		time.AfterFunc(19900*time.Millisecond, func() { w.CutOneWay(p[6:], p[:1]) })
		time.AfterFunc(20500*time.Millisecond, w.Heal)
		// When p3 is declared failed depends on memberlist's random probe order. It happens at the latest
		// after p3 has been suspect for about 30 s, so the sender waits longer than that.
		const wait = 40 * time.Second
		sent := time.Now()
		got, took := answersTo(w, p[0], api.SendRequest{Name: "deploy"}, wait)
		wantAnswers(w, got, map[string]string{
			"p0": "0", "p1": "unreachable", "p3": "unreachable", "p4": "unreachable", "p5": "timed_out", "p6": "0", "old": "cannot_answer",
		})
		// A member that dies is reported as soon as the sender learns of its failure.
		for name, want := range map[string]time.Duration{
			"old": 0,
			"p1":  0,
			"p3":  w.Told(sent, p[:1], "failed", "p3", 35*time.Second),
			"p4":  w.Told(sent, p[:1], "failed", "p4", time.Second+crashLimit),
			"p5":  wait,
		} {
			if elapsed := got[name].ElapsedMS; elapsed != want.Milliseconds() {
				t.Errorf("the result of %s came after %d ms, want %d ms", name, elapsed, want.Milliseconds())
			}
		}
		if took.Round(time.Second) != wait {
			t.Errorf("the answers took %v, want the full wait of %v", took, wait)
		}
	})
}

func TestEventWaitFailsOnBadRequestOrAgentStop(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		a := w.Start(Spec{Name: "a"})
		b := w.Start(Spec{Name: "b", Join: []string{a.Addr()}, Tags: map[string]string{"role": "web"}})
		lone := w.Start(Spec{Name: "lone", Join: []string{"10.0.9.9:7946"}})
		w.Whole([]*Node{a, b}, 5*time.Second)
		web := api.SendRequest{Name: "deploy", Tags: map[string]string{"role": "web"}}
		for _, tt := range []struct {
			from *Node
			r    api.SendRequest
			wait time.Duration
			want api.Kind
		}{
			{a, api.SendRequest{Name: "deploy", Tags: map[string]string{"role": "wbe"}}, time.Second, api.KindNoMatch},
			{a, api.SendRequest{Name: "de ploy"}, time.Second, api.KindBadRequest},
			{a, web, 0, api.KindBadRequest},
			{a, web, 25 * time.Hour, api.KindBadRequest},
			{lone, api.SendRequest{Name: "deploy"}, time.Second, api.KindNotJoined},
		} {
			for _, err := range tt.from.Client().SendAndWait(w.Context(), tt.r, tt.wait) {
				if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != tt.want {
					t.Errorf("SendAndWait(%+v, %v) = %v, want %s", tt.r, tt.wait, err, tt.want)
				}
			}
		}

		// While b's handler hangs, 256 senders each send an event and disconnect. That fills b's queue
		// of pending events, so the next sender gets cannot_answer.
		stop := handle(w, b, "deploy", time.Hour, 0, "")
		for range 256 {
			w.Sleep(2 * time.Second)
			for range a.Client().SendAndWait(w.Context(), web, time.Hour) {
				break
			}
		}
		w.Sleep(2 * time.Second)
		got, _ := answersTo(w, a, web, time.Minute)
		wantAnswers(w, got, map[string]string{"b": "cannot_answer"})
		stop()
		w.Sleep(2 * time.Second) // enough only if responses to abandoned events are acknowledged
		got, _ = answersTo(w, a, web, time.Minute)
		wantAnswers(w, got, map[string]string{"b": "no_handler"})

		handle(w, b, "deploy", time.Hour, 0, "")
		w.Sleep(2 * time.Second)
		var last error
		for _, last = range a.Client().SendAndWait(w.Context(), web, time.Minute) {
			a.Stop()
		}
		if _, ok := errors.AsType[*api.UnreachableError](last); !ok {
			t.Errorf("error after the sender's agent stopped = %v, want an UnreachableError", last)
		}
	})
}

func TestHundredHostsAnswerAnEventQuickly(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(100)
		w.Whole(p, time.Minute)
		output := map[string]string{"small": "ok", "large": strings.Repeat("x", api.MaxOutput)}
		for _, n := range p {
			handle(w, n, "small", 0, 0, output["small"])
			handle(w, n, "large", 0, 0, output["large"])
		}
		w.Sleep(time.Second)
		// Starting with the third event, the last minute's events no longer fit in one datagram.
		for _, name := range []string{"small", "large", "small", "large"} {
			got, took := answersTo(w, p[0], api.SendRequest{Name: name, Payload: strings.Repeat("p", 300)}, time.Minute)
			t.Logf("%s answers of %d hosts after %v", name, len(got), took)
			for _, n := range p {
				if a := got[n.Name]; !a.OK() || a.Output != output[name] {
					t.Errorf("answer of %s: %s with %d bytes, want success and the whole output", n.Name, a.Status, len(a.Output))
				}
			}
			if took > 250*time.Millisecond {
				t.Errorf("%s answers took %v, want at most 250ms", name, took)
			}
		}
	})
}
