package feed

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/describe"
)

// Member converts an event about a member. If the result has no Text, nothing changed and
// the event should be dropped.
func Member(e cluster.Event) api.Event {
	m := e.Member
	out := api.Event{
		Type: api.EventType(e.Type),
		At:   e.At,
		Member: &api.EventMember{
			Name: m.Name, Instance: m.Instance.String(), Addr: m.Addr.String(),
			State: cmp.Or(api.State(m.State), api.StateUnseen), Cause: api.Cause(m.Cause),
		},
	}
	switch e.Type {
	case cluster.Joined:
		out.Text = fmt.Sprintf("%s joined at %s", m.Name, m.Addr)
	case cluster.Returned:
		out.Text = m.Name + " is back"
	case cluster.Overdue:
		out.Text = m.Name + " is out of rotation: " + describe.Cause(api.State(m.State), api.Cause(m.Cause), m.Addr.String())
	case cluster.Fell:
		out.Text = fmt.Sprintf("%s failed: %s", m.Name, m.Cause)
	case cluster.Departed:
		out.Text = m.Name + " left"
	case cluster.Forgot:
		out.Text = m.Name + " was forgotten"
	case cluster.Stalled:
		out.Text = fmt.Sprintf("%s was held up for %s", m.Name, e.Took.Round(100*time.Millisecond))
	case cluster.Called:
		out.User = &api.UserEvent{ID: fmt.Sprintf("%s.%d", cmp.Or(e.Call.From, m.Instance), e.Call.Number), Name: e.Call.Name, Payload: e.Call.Payload, AgeMS: e.Call.Age.Milliseconds(), WaitMS: e.Call.WaitMS}
		out.Text = strings.TrimSuffix(fmt.Sprintf("%s sent %s: %s", m.Name, e.Call.Name, e.Call.Payload), ": ")
	default:
		out.Changed, out.Text = changes(e.Before, m)
	}
	return out
}

// maxChanges bounds how many changes the text of one event names.
const maxChanges = 4

// changes describes the differences between a, the old state of a member, and b, the new
// one.
func changes(a, b cluster.Member) (changed []api.Changed, text string) {
	var told []string
	part := func(c api.Changed, what ...string) {
		if len(what) > 0 {
			changed = append(changed, c)
			told = append(told, what...)
		}
	}
	was := a.Cause == cluster.CauseConflict
	is := b.Cause == cluster.CauseConflict
	if a.Shadowed != b.Shadowed || was != is {
		now := "the only live peer of its name"
		if is {
			now = "one of several live peers of its name"
		}
		part(api.ChangedConflict, now)
	}
	if a.Draining != b.Draining || a.DrainReason != b.DrainReason {
		now := "back in rotation"
		if b.Draining {
			now = describe.Drain("draining", b.DrainReason)
		}
		part(api.ChangedDraining, now)
	}
	if a.Addr != b.Addr {
		part(api.ChangedAddr, fmt.Sprintf("address %s", b.Addr))
	}
	if a.Version != b.Version {
		part(api.ChangedVersion, "version "+b.Version)
	}
	part(api.ChangedTags, tagChanges(a.Tags, b.Tags)...)
	part(api.ChangedServices, serviceChanges(a.Services, b.Services)...)
	part(api.ChangedShards, append(claimsBeyond(b, a, "owns "), claimsBeyond(a, b, "gave up ")...)...)
	if len(told) == 0 {
		return nil, ""
	}
	text = b.Name + " changed: " + strings.Join(told[:min(maxChanges, len(told))], ", ")
	if more := len(told) - maxChanges; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return changed, text
}

// claimsBeyond names the claims that m has and other has not, each after verb. Those with a
// service are left to serviceChanges.
func claimsBeyond(m, other cluster.Member, verb string) (out []string) {
	type claim struct {
		election string
		cluster.Claim
	}
	has := map[claim]bool{}
	for _, c := range other.Candidates {
		for _, o := range c.Owned {
			has[claim{c.Election, o}] = true
		}
	}
	for _, c := range m.Candidates {
		for _, o := range c.Owned {
			if c.Service == "" && !has[claim{c.Election, o}] {
				out = append(out, verb+election.InstanceID(c, o.Shard))
			}
		}
	}
	return out
}

func tagChanges(a, b map[string]string) (out []string) {
	for _, k := range slices.Sorted(maps.Keys(b)) {
		if old, had := a[k]; !had || old != b[k] {
			out = append(out, "tag "+k+"="+b[k])
		}
	}
	for _, k := range slices.Sorted(maps.Keys(a)) {
		if _, has := b[k]; !has {
			out = append(out, "no tag "+k)
		}
	}
	return out
}

func serviceChanges(a, b []cluster.Service) (out []string) {
	gone := make(map[string]*cluster.Service, len(a)) // by key
	for i := range a {
		gone[a[i].Key()] = &a[i]
	}
	for i := range b {
		old := gone[b[i].Key()]
		s := &b[i]
		if delete(gone, s.Key()); reflect.DeepEqual(old, s) {
			continue
		}
		name := "service " + describe.Instance(s.Name, s.ID)
		switch {
		case old == nil:
			out = append(out, "new "+name)
		case old.Draining != s.Draining && s.Draining:
			out = append(out, describe.Drain(name+" is draining", s.DrainReason))
		case old.Draining != s.Draining && s.Health == string(api.HealthCritical):
			out = append(out, name+" is not draining any more, and "+s.Health)
		case old.Draining != s.Draining:
			out = append(out, name+" is back in rotation")
		case old.Health != s.Health:
			out = append(out, name+" is "+cmp.Or(s.Health, "not checked any more"))
		default:
			out = append(out, name)
		}
	}
	for _, s := range a {
		if gone[s.Key()] != nil {
			out = append(out, "service "+describe.Instance(s.Name, s.ID)+" is gone from it")
		}
	}
	return out
}
