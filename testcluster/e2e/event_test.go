package e2e

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// userEvents returns the user events in n's event stream, as ID NAME PAYLOAD.
func userEvents(w *World, n *Node) ([]string, error) {
	status, err := n.Client().Status(w.Context())
	if err != nil {
		return nil, err
	}
	var out []string
	for e, err := range n.Client().Events(w.Context(), api.EventID{}) {
		if err != nil {
			return nil, err
		}
		if e.User != nil {
			out = append(out, e.User.ID+" "+e.User.Name+" "+e.User.Payload)
		}
		if e.Seq >= status.Events.Seq {
			break
		}
	}
	return out, nil
}

// An event reaches every member once, including those that reconnect or start within a minute.
// Members that start later do not get it.
func TestUserEventsReachEveryMemberOnce(t *testing.T) {
	runInWorlds(t, func(w *World) {
		a := w.Start(Spec{Name: "a"})
		b := w.Start(Spec{Name: "b", Join: []string{a.Addr()}, Tags: map[string]string{"role": "web"}})
		c := w.Start(Spec{Name: "c", Join: []string{a.Addr()}})
		w.Whole([]*Node{a, b, c}, 5*time.Second)
		has := func(n *Node, want ...string) {
			w.Helper()
			took := w.Eventually(5*time.Second, n.Name+" has the events", func() error {
				got, err := userEvents(w, n)
				if err == nil && !slices.Equal(got, want) {
					err = fmt.Errorf("%s has %q, want %q", n.Name, got, want)
				}
				return err
			})
			w.Logf("%s after %v", n.Name, took)
		}
		send := func(r api.SendRequest) string {
			w.Helper()
			sent, err := a.Client().Send(w.Context(), r)
			if err != nil {
				w.Fatal(err)
			}
			return sent.ID + " " + r.Name + " " + r.Payload
		}
		w.Isolate(c)
		first := send(api.SendRequest{Name: "deploy", Payload: "v2\nnow"})
		web := send(api.SendRequest{Name: "reload", Tags: map[string]string{"role": "web"}})
		has(a, first)
		has(b, first, web)
		w.Sleep(20 * time.Second)
		w.Heal()
		has(c, first)
		d := w.Start(Spec{Name: "d", Join: []string{b.Addr()}})
		has(d, first)

		w.Sleep(time.Minute)
		e := w.Start(Spec{Name: "e", Join: []string{b.Addr()}})
		w.Whole([]*Node{a, b, c, d, e}, 5*time.Second)
		w.Sleep(5 * time.Second)
		has(e)
		has(b, first, web)

		for range 32 {
			send(api.SendRequest{Name: "many"})
		}
		_, err := a.Client().Send(w.Context(), api.SendRequest{Name: "many"})
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != api.KindTooManyEvents {
			w.Errorf("sending the 33rd event within a minute = %v, want KindTooManyEvents", err)
		}
		w.Sleep(time.Minute + time.Second)
		send(api.SendRequest{Name: "many"})
	}, virtual)
}
