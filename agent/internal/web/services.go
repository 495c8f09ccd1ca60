package web

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

// Services is the view model of the status page's table of services.
type Services struct {
	Total   string    `json:"total"`         // the row count as text, such as "3 of 12 services"
	Empty   bool      `json:"empty"`         // the cluster has no services, whatever the filter
	Problem string    `json:"problem"`       // why the services could not be read, or ""
	Fix     Message   `json:"fix,omitempty"` // advice on how to solve Problem
	Rows    []Service `json:"rows"`          // services with a problem first
}

// Service is one row: a service with its instances, wherever they run.
type Service struct {
	ID   string `json:"id"` // the target of links to this row
	Key  string `json:"key"`
	Name string `json:"name"`
	Link string `json:"link"`
	// State selects the icon, and borrows the names of member states. The first that applies is
	// used: "left" if all instances are drained, "failed" if none is in rotation (receives
	// traffic), "suspect" if an instance is unhealthy, and otherwise "alive".
	State    string `json:"state"`
	Rotation string `json:"rotation"` // text such as "2 of 3 in rotation"
	Note     string `json:"note"`
	// FailureReason explains the failing health check of one instance, preferably one on this host.
	FailureReason string     `json:"why"`
	Command       string     `json:"command"`   // follows FailureReason
	Instances     []Instance `json:"instances"` // instances with a problem first

	// rank is 1 for the service of an election, and otherwise 0. Elections have a section of their
	// own, so their services must not push the registered ones off the first screen.
	rank int
}

// Instance is one label in a Service row: a service instance, or the final link "and N more".
type Instance struct {
	Key   string `json:"key"`
	Text  string `json:"text"`
	Title string `json:"title"` // the tooltip
	Link  string `json:"link"`
	Kind  string `json:"kind"` // styleHealthy, styleStandby, styleUnhealthy or styleOverflow
}

// servicesTable returns the services that match f, or only the error text if problem is not nil.
func servicesTable(doc api.Services, problem *api.Problem, f filter) Services {
	out := Services{Rows: make([]Service, 0, len(doc.Services))}
	if problem != nil {
		out.Problem = sanitize(problem.Error())
		out.Fix = parseAdvice(problem.Fix)
		return out
	}
	out.Empty = len(doc.Services) == 0
	for _, g := range doc.Services {
		// The words of the filter that are not in the service's name must match an instance.
		unmatchedWords := f.wordsNotIn(g.Name)
		if row := serviceRow(g, unmatchedWords); len(unmatchedWords) == 0 || len(row.Instances) > 0 {
			if omitted := len(row.Instances) - maxInstances; omitted > 0 {
				row.Instances = append(row.Instances[:maxInstances], Instance{
					Key: styleOverflow, Kind: styleOverflow, Text: fmt.Sprintf("and %d more", omitted), Link: row.Link,
				})
			}
			out.Rows = append(out.Rows, row)
		}
	}
	out.Total = countShown(len(out.Rows), len(doc.Services), "service")
	slices.SortStableFunc(out.Rows, func(a, b Service) int {
		return cmp.Or(cmp.Compare(stateOrder[a.State], stateOrder[b.State]), cmp.Compare(a.rank, b.rank), compareNatural(a.Name, b.Name))
	})
	return out
}

// maxInstances limits the instances in a service's row. The service's detail page lists more.
const maxInstances = 16

// serviceRow returns the row of g with the instances that match f. A sharded election announces one
// instance for each shard; the healthy ones of each host are collapsed into one Instance.
func serviceRow(g api.ServiceGroup, f filter) Service {
	shards := map[string]int{}
	for _, i := range g.Instances {
		if _, kind := instanceCondition(i); i.Shards > 1 && kind == styleHealthy {
			shards[i.Node]++
		}
	}
	collapsed := map[string]bool{}
	inRotation := rotationOf(g)
	out := Service{
		ID: rowID(KindService, g.Name), Key: g.Name, Name: sanitize(g.Name), Link: linkTo(KindService, g.Name), State: "alive",
		Rotation:  fmt.Sprintf("%d of %d in rotation", inRotation.count, len(g.Instances)),
		Instances: make([]Instance, 0, len(g.Instances)),
	}
	unchecked := 0
	drained := 0
	for n, i := range g.Instances {
		words, kind := instanceCondition(i)
		if inRotation.includes(i) && !inRotation.equalWeights {
			words = append(words, percent(weight(i), inRotation.totalWeight))
		}
		if i.Health == "" {
			unchecked++
		}
		if i.Draining {
			drained++
		}
		if i.Shards > 0 {
			out.rank = 1
		}
		if kind == styleUnhealthy || i.Health == api.HealthWarning {
			out.State = "suspect"
		}
		name := i.Node
		if i.ID != g.Name && i.Shards != 1 { // the sole leader of an election needs no ID
			name += " (" + i.ID + ")"
		}
		if !f.matches(name, strings.Join(words, " "), addrOf(i), strings.Join(i.Tags, " ")) {
			continue
		}
		reason, command := checkFailureReason(g.Name, i)
		preferred := out.FailureReason == "" || i.Local != nil
		if reason != "" && preferred {
			out.FailureReason = sanitize(reason)
			out.Command = sanitize(command)
			if i.Local != nil {
				out.FailureReason = sanitize(i.Node + ": " + reason)
			}
		}
		if i.Shards > 1 && kind == styleHealthy && shards[i.Node] > 1 {
			if collapsed[i.Node] {
				continue
			}
			collapsed[i.Node] = true
			name = i.Node + ": " + plural(shards[i.Node], "shard")
		}
		out.Instances = append(out.Instances, Instance{
			Key: rowKey(n, i.Node+" "+i.ID), Kind: kind, Link: linkTo(KindMember, i.Node),
			Text:  sanitize(strings.Join(append([]string{name}, words...), " ")),
			Title: sanitize(fmt.Sprintf("%s, %s, weight %d", addrOf(i), cmp.Or(string(i.Health), "no health check"), weight(i))),
		})
	}
	switch {
	case inRotation.count == 0 && drained == len(g.Instances):
		out.State = "left"
	case inRotation.count == 0:
		out.State = "failed"
	}
	var notes []string
	if !inRotation.equalWeights {
		notes = append(notes, "percentages by weight")
	}
	switch {
	case unchecked == len(g.Instances):
		notes = append(notes, "no health check")
	case unchecked > 0:
		notes = append(notes, fmt.Sprintf("%d without a health check", unchecked))
	}
	out.Note = strings.Join(notes, ", ")
	slices.SortStableFunc(out.Instances, func(a, b Instance) int {
		return cmp.Or(cmp.Compare(kindOrder[a.Kind], kindOrder[b.Kind]), compareNatural(a.Text, b.Text))
	})
	return out
}

// kindOrder gives the sort order of Instance.Kind: unhealthy instances first.
var kindOrder = map[string]int{styleUnhealthy: 0, styleStandby: 1, styleHealthy: 2}

// A rotation summarizes the instances of a service that receive traffic.
type rotation struct {
	count        int
	totalWeight  int  // the sum of their weights
	equalWeights bool // all have the same weight
	anyHealthy   bool // if true, instances with a warning are on standby and get no traffic
}

func rotationOf(g api.ServiceGroup) rotation {
	r := rotation{equalWeights: true}
	r.anyHealthy = slices.ContainsFunc(g.Instances, func(i api.ServiceInstance) bool { return i.Eligible && i.Health != api.HealthWarning })
	firstWeight := 0
	for _, i := range g.Instances {
		if r.includes(i) {
			firstWeight = cmp.Or(firstWeight, weight(i))
			r.count++
			r.totalWeight += weight(i)
			r.equalWeights = r.equalWeights && weight(i) == firstWeight
		}
	}
	return r
}

// includes reports whether i is in rotation. A slow instance may receive traffic, but its service is down.
func (r rotation) includes(i api.ServiceInstance) bool {
	onStandby := r.anyHealthy && i.Health == api.HealthWarning
	return i.Eligible && !onStandby && !i.Slow
}

// instanceCondition returns words that say why i is out of rotation or on standby (none if it is
// healthy), and its Instance.Kind.
func instanceCondition(i api.ServiceInstance) (words []string, kind string) {
	if i.AgentRestarting {
		return []string{describe.RestartingAgent(i.State) + ": a last resort"}, styleStandby
	}
	if i.Damped && i.Self {
		return []string{"host suspect: a last resort"}, styleStandby
	}
	if i.Damped {
		return []string{"host damped: a last resort"}, styleStandby
	}
	if i.State != api.StateAlive && !i.Eligible { // the last result of its check is outdated
		return []string{"host " + string(i.State)}, styleUnhealthy
	}
	kind = styleHealthy
	if i.Draining {
		words = append(words, describe.WithDrainReason("draining", i.DrainReason))
		kind = styleStandby
	}
	switch i.Health {
	case api.HealthCritical:
		words = append(words, describe.Health(i))
		kind = styleUnhealthy
	case api.HealthWarning:
		words = append(words, describe.Health(i))
		kind = styleStandby
	}
	if !i.Eligible && len(words) == 0 { // the instance's member shares its name with another live member
		words = append(words, "name conflict")
		kind = styleUnhealthy
	}
	return words, kind
}

// checkFailureReason explains why the health check of i does not pass, or returns "". Only the
// instance's own host has the check's output, so for other hosts it suggests a command.
func checkFailureReason(service string, i api.ServiceInstance) (reason, command string) {
	switch {
	case i.State != api.StateAlive, i.Health != api.HealthCritical && i.Health != api.HealthWarning:
		return "", ""
	case i.Local != nil && i.Local.Check != nil:
		c := i.Local.Check
		return strings.TrimSpace(string(c.Kind)+" check "+c.Target) + ": " + cmp.Or(c.Output, "no output"), ""
	}
	purpose := "to see why"
	if i.HealthCause != "" {
		purpose = "for details"
	}
	return purpose + ", open the status page on " + i.Node + " or run this there:", hint.Line("peer services --local %s", service)
}

func weight(i api.ServiceInstance) int { return max(i.Weight, 1) }

func addrOf(i api.ServiceInstance) string {
	if i.Port == 0 {
		return i.Addr
	}
	return net.JoinHostPort(i.Addr, strconv.Itoa(int(i.Port)))
}

// percent formats n/total as a percentage, with "< 1 %" for anything below 1.
func percent(n, total int) string {
	if p := 100 * float64(n) / float64(total); p >= 1 {
		return strconv.Itoa(int(math.Round(p))) + " %"
	}
	return "< 1 %"
}
