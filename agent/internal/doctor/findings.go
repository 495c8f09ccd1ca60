package doctor

import (
	"fmt"
	"slices"
	"sync"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

// A diagnosis collects findings and notes from concurrent checks.
type diagnosis struct {
	mu sync.Mutex
	api.Diagnosis
	redisUnavailable bool // Redis is unavailable from this host; only checkRedis writes it
	// agentRedisError is the last error of the agent's own client, which knows whether an address has
	// answered before. It may be nil.
	agentRedisError error
}

// addFinding records a problem. subject names what has the problem, such as a member or "redis".
// Identical findings about several subjects are merged into one.
func (d *diagnosis) addFinding(subject, code, text, fix string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, f := range d.Findings {
		if f.Code == code && f.Text == text && f.Fix == fix {
			if !slices.Contains(f.About, subject) {
				d.Findings[i].About = append(f.About, subject)
			}
			return
		}
	}
	d.Findings = append(d.Findings, api.Finding{About: []string{subject}, Code: code, Text: text, Fix: fix})
}

func (d *diagnosis) addNote(subject, format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Notes = append(d.Notes, api.Note{About: subject, Text: fmt.Sprintf(format, args...)})
}

func (d *diagnosis) addWarning(kind api.SubjectKind, subject, text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Notes = append(d.Notes, api.Note{About: subject, Text: text, Warning: true, Kind: kind})
}

// addWarnings adds the status warnings of the named member as findings.
func (d *diagnosis) addWarnings(member string, warnings []api.Warning) {
	for _, w := range warnings {
		switch fault := warning.Of(w.Code); {
		case fault.Severity == warning.Chosen, fault.Doctor == warning.Retests:
		case fault.Doctor == warning.Notes:
			d.addNote(member, "%s; %s", w.Text, w.Fix)
		case fault.Doctor == warning.Warns:
			d.addWarning(api.SubjectJob, "runs", w.Text+"; "+w.Fix) // not member: the job may have run on any host
		default:
			d.addFinding(member, w.Code, w.Text, w.Fix)
		}
	}
}

// addOutages adds the outages of elections and services, for which the doctor has no tests of its own.
func (d *diagnosis) addOutages(problems []api.StatusProblem) {
	for _, p := range problems {
		hasOwnTest := p.Kind != api.SubjectElection && p.Kind != api.SubjectService
		about := string(p.Kind) + " " + p.Subject
		text := describe.Reason{StatusProblem: p}.String()
		switch {
		case !p.Outage || hasOwnTest:
		case p.Paused:
			d.addNote(about, "%s", text)
		default:
			d.addFinding(about, p.Code, text, p.Fix)
		}
	}
}
