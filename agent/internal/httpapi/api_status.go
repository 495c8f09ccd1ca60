package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// doctorTimeout is below httpserver.WriteTimeout.
const doctorTimeout = 28 * time.Second

// Doctor diagnoses the cluster.
type Doctor interface {
	// Diagnose checks everything, or only the members called name. If there is none, the
	// error is a problem of kind api.KindNoMember.
	Diagnose(ctx context.Context, name string) (api.Diagnosis, error)
}

// statusAPI answers how the agent and its cluster are: the status, the probes and the doctor.
type statusAPI struct {
	view   Viewer
	doctor Doctor
}

func (a statusAPI) get(r *request) (any, error) {
	return tidyStatus(a.view.Status(r.Context())), nil
}

func (a statusAPI) diagnose(r *request) (any, error) {
	name := r.query.one("name")
	if r.query.err != nil {
		return nil, r.query.err
	}
	back, ok := httpserver.Waiting(r.Request) // for its turn, and for other members
	if !ok {
		return nil, api.KindTooManyStreams.Problem("too many requests wait already", "ask again later, or raise http.read_waiters")
	}
	defer back()
	ctx, cancel := context.WithTimeout(r.Context(), doctorTimeout)
	defer cancel()
	d, err := a.doctor.Diagnose(ctx, name)
	if err != nil {
		return nil, orKind(err, api.KindStopping, "ask again")
	}
	d.Schema = api.SchemaDoctor
	d.Findings, d.Notes, d.Members = orEmpty(d.Findings), orEmpty(d.Notes), orEmpty(d.Members)
	for i := range d.Members {
		if s := d.Members[i].Status; s != nil {
			tidy := tidyStatus(*s)
			d.Members[i].Status = &tidy
		}
	}
	if d.Redis != nil {
		d.Redis.Facts = orEmptyMap(d.Redis.Facts)
	}
	return d, nil
}

func (a statusAPI) live(r *request) (any, error) {
	c := api.Check{Name: "process", Status: api.CheckPass, Text: "ok"}
	err := a.view.Live()
	if err != nil {
		c.Status, c.Text = api.CheckFail, err.Error()
	}
	return probe{ok: err == nil, good: "live", bad: "not live", checks: []api.Check{c}}.answer(r)
}

func (a statusAPI) ready(r *request) (any, error) {
	ok, checks := a.view.Ready()
	return probe{ok: ok, good: "ready", bad: "not ready", checks: checks}.answer(r)
}

type probe struct {
	ok        bool
	good, bad string
	checks    []api.Check
}

// answer returns 200 or 503, with lines of text or, for clients that prefer it,
// JSON. A failed check is not an error here, so the answer is no problem document.
func (p probe) answer(r *request) (any, error) {
	verbose := r.query.flag("verbose")
	status := http.StatusOK
	if !p.ok {
		status = http.StatusServiceUnavailable
	}
	if r.prefers([]string{typeJSON}, "text/plain") {
		return reply{status, typeJSON, encode(api.Health{OK: p.ok, Checks: orEmpty(p.checks)})}, r.query.err
	}
	return reply{status, typeText, []byte(p.text(verbose))}, r.query.err
}

// text returns the verdict as the last line. The lines before it list the checks that
// did not pass if the verdict is bad, or all checks if verbose.
func (p probe) text(verbose bool) string {
	var b strings.Builder
	for _, c := range p.checks {
		if !verbose && (p.ok || c.Status == api.CheckPass) {
			continue
		}
		mark := map[api.CheckResult]string{api.CheckPass: "+", api.CheckWarn: "!"}[c.Status]
		if mark == "" {
			mark = "-"
		}
		fmt.Fprintf(&b, "[%s]%s: %s\n", mark, oneLine(c.Name), oneLine(c.Text))
	}
	last := p.good
	if !p.ok {
		last = p.bad
	}
	return b.String() + last + "\n"
}

// oneLine joins the lines of s: text from other hosts must not add lines to an answer.
func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
