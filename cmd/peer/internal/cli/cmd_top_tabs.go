package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/describe"
)

// topTabs are the tabs of `peer top`. Each draw function fetches its data and fills the table.
var topTabs = []struct {
	name   string
	layout output.Layout
	draw   func(ctx context.Context, c *api.Client, service string, t *output.Table) error
}{
	{
		"members",
		output.Layout{Minor: []string{"TAGS", "RTT", "HEARTBEAT", "ADDR"}, Names: []string{"NAME"}},
		func(ctx context.Context, c *api.Client, _ string, t *output.Table) error {
			m, err := c.Members(ctx, api.MembersQuery{})
			drawMembers(t, m, false)
			return err
		},
	},
	{
		"services",
		output.Layout{Minor: []string{"TAGS", "WEIGHT", "ADDR"}, Names: []string{"SERVICE", "NODE"}},
		func(ctx context.Context, c *api.Client, _ string, t *output.Table) error {
			s, err := c.Services(ctx, api.ServicesQuery{})
			sortProblemsFirst(s.Services)
			drawServices(t, s, false, false, true)
			return err
		},
	},
	{
		"rotation",
		output.Layout{Minor: []string{"ADDR", "TIER"}, Names: []string{"NAME"}},
		func(ctx context.Context, c *api.Client, service string, t *output.Table) error {
			n, err := c.Next(ctx, api.NextQuery{Service: service, Explain: true})
			drawRotation(t, n, false)
			return err
		},
	},
	{
		"locks",
		output.Layout{Minor: []string{"FENCE", "VIA", "TTL", "EXPIRES", "SLOT", "COMMAND"}, Names: []string{"NAME", "HOLDER"}},
		func(ctx context.Context, c *api.Client, _ string, t *output.Table) error {
			l, err := c.Locks(ctx)
			slices.SortStableFunc(l.Locks, func(a, b api.Lock) int { return cmp.Compare(describe.LockRank(a), describe.LockRank(b)) })
			drawLockRows(t, l, true, summarizeWaiters)
			return err
		},
	},
	{name: "events"}, // has no draw function: filled from the event stream in topScreen.run
	{
		"elections",
		output.Layout{Minor: []string{"SERVICE"}, Names: []string{"NAME"}},
		func(ctx context.Context, c *api.Client, _ string, t *output.Table) error {
			s, err := c.Shards(ctx)
			for _, election := range s.Elections {
				for i, host := range election.Hosts { // they share one cell, in which each state follows a name
					election.Hosts[i].Node = output.ShortenName(host.Node, topNameWidth)
				}
			}
			drawElections(t, s, false)
			return err
		},
	},
	{
		"jobs",
		output.Layout{Minor: []string{"SCHEDULE", "NEXT DUE", "LAST RUN"}, Names: []string{"NAME"}},
		func(ctx context.Context, c *api.Client, _ string, t *output.Table) error {
			jobs, err := c.Jobs(ctx)
			slices.SortStableFunc(jobs.Jobs, func(a, b api.Job) int { return cmp.Compare(describe.ToneOf(b.State), describe.ToneOf(a.State)) })
			drawJobs(t, jobs, false)
			return err
		},
	},
}

const (
	// topNameWidth is the longest member's name within a sentence or a list.
	topNameWidth = 24
	// topWideScreen is the width from which a typical event fits together with its date, number and type.
	topWideScreen = 120
)

// summarizeWaiters names the first waiter, and begins with their number, which survives a cut.
func summarizeWaiters(waiters []api.LockWaiter) string {
	if len(waiters) == 0 {
		return ""
	}
	first := processName(waiters[0].Node, waiters[0].PID)
	return fmt.Sprintf("%d, next %s", len(waiters), output.ShortenName(first, topNameWidth))
}

// topEventLine is like eventLine, but leaves a narrow screen to the event's text.
func topEventLine(e api.Event, width int) output.Line {
	if width >= topWideScreen {
		return eventLine(e)
	}
	text := e.Text
	if e.Member != nil {
		text = strings.Replace(text, e.Member.Name, output.ShortenName(e.Member.Name, topNameWidth), 1)
	}
	return output.Line{Style: eventStyle(e.Type), Text: e.At.Local().Format(time.TimeOnly) + "  " + output.Cell(text)}
}
