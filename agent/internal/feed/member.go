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
	"github.com/peerhq/peer/internal/app/describe"
)

// FromClusterEvent converts an event about a member. If the result has no Text, nothing changed and
// the event should be dropped.
func FromClusterEvent(e cluster.Event) api.Event {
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
		out.Text = fmt.Sprintf("%s was stalled for %s", m.Name, e.Took.Round(100*time.Millisecond))
	case cluster.Called:
		out.User = &api.UserEvent{
			ID: fmt.Sprintf("%s.%d", cmp.Or(e.Call.From, m.Instance), e.Call.Number), Name: e.Call.Name,
			Payload: e.Call.Payload, AgeMS: e.Call.Age.Milliseconds(), WaitMS: e.Call.WaitMS,
		}
		out.Text = strings.TrimSuffix(fmt.Sprintf("%s sent %s: %s", m.Name, e.Call.Name, e.Call.Payload), ": ")
	default:
		out.Changed, out.Text = describeChanges(e.Before, m)
	}
	return out
}

// maxChanges bounds how many changes the text of one event names.
const maxChanges = 4

// describeChanges compares two states of a member. It returns the kinds of change, and
// a sentence that describes them.
func describeChanges(before, after cluster.Member) (changed []api.Changed, text string) {
	var phrases []string
	add := func(c api.Changed, what ...string) {
		if len(what) > 0 {
			changed = append(changed, c)
			phrases = append(phrases, what...)
		}
	}
	wasConflict := before.Cause == cluster.CauseConflict
	isConflict := after.Cause == cluster.CauseConflict
	if before.Shadowed != after.Shadowed || wasConflict != isConflict {
		now := "its name conflict is resolved"
		if isConflict {
			now = "another live member has the same name"
		}
		add(api.ChangedConflict, now)
	}
	if before.Draining != after.Draining || before.DrainReason != after.DrainReason {
		now := "back in rotation"
		if after.Draining {
			now = describe.WithDrainReason("draining", after.DrainReason)
		}
		add(api.ChangedDraining, now)
	}
	if before.Addr != after.Addr {
		add(api.ChangedAddr, fmt.Sprintf("address %s", after.Addr))
	}
	if before.Version != after.Version {
		add(api.ChangedVersion, "version "+after.Version)
	}
	add(api.ChangedTags, tagChanges(before.Tags, after.Tags)...)
	add(api.ChangedServices, serviceChanges(before.Services, after.Services)...)
	add(api.ChangedShards, append(extraClaims(after, before, "owns "), extraClaims(before, after, "gave up ")...)...)
	if len(phrases) == 0 {
		return nil, ""
	}
	text = after.Name + " changed: " + strings.Join(phrases[:min(maxChanges, len(phrases))], ", ")
	if more := len(phrases) - maxChanges; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return changed, text
}

// extraClaims lists the shards that m claims to own and other does not, each prefixed with
// verb. It skips shards that are announced as service instances, because serviceChanges
// reports those.
func extraClaims(m, other cluster.Member, verb string) (out []string) {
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

// tagChanges describes each difference between the old tags a and the new tags b.
func tagChanges(a, b map[string]string) (out []string) {
	for _, k := range slices.Sorted(maps.Keys(b)) {
		if old, had := a[k]; !had || old != b[k] {
			out = append(out, "tag "+k+"="+b[k])
		}
	}
	for _, k := range slices.Sorted(maps.Keys(a)) {
		if _, has := b[k]; !has {
			out = append(out, "removed tag "+k)
		}
	}
	return out
}

// sameExceptCause ignores why a service is unhealthy, because programs act on events and its health has not changed.
func sameExceptCause(a, b cluster.Service) bool {
	a.HealthCause = b.HealthCause
	a.Slow = b.Slow
	return reflect.DeepEqual(a, b)
}

// serviceChanges describes each difference between the old services a and the new services b.
func serviceChanges(a, b []cluster.Service) (out []string) {
	gone := make(map[string]*cluster.Service, len(a)) // by key
	for i := range a {
		gone[a[i].Key()] = &a[i]
	}
	for i := range b {
		old := gone[b[i].Key()]
		s := &b[i]
		delete(gone, s.Key())
		if old != nil && sameExceptCause(*old, *s) {
			continue
		}
		name := "service " + describe.Instance(s.Name, s.ID)
		switch {
		case old == nil:
			out = append(out, "new "+name)
		case old.Draining != s.Draining && s.Draining:
			out = append(out, describe.WithDrainReason(name+" is draining", s.DrainReason))
		case old.Draining != s.Draining && s.Health == string(api.HealthCritical):
			out = append(out, name+" is no longer draining, but is "+s.Health)
		case old.Draining != s.Draining:
			out = append(out, name+" is back in rotation")
		case old.Health != s.Health:
			out = append(out, name+" is "+cmp.Or(s.Health, "no longer checked"))
		default:
			out = append(out, name)
		}
	}
	for _, s := range a {
		if gone[s.Key()] != nil {
			out = append(out, "service "+describe.Instance(s.Name, s.ID)+" was removed")
		}
	}
	return out
}
