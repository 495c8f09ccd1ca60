package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
)

// doctorTimeout is longer than the agent's own time-out.
const doctorTimeout = 40 * time.Second

func doctorVerb() *verb {
	return &verb{
		name:  "doctor",
		form:  "[-o FORMAT] [--config FILE] [--addr ADDR] [NAME]",
		short: "test everything, and say how to fix what is wrong",
		long: `
Tests everything that a cluster depends on. Between this host and every member, or only
the one called NAME: UDP and TCP in each direction, at the advertised addresses, large
datagrams, clocks, keys, versions and pauses. On this host: settings, files and the data
directory, if you are an operator of the agent. And the Redis: it takes a lock, waits
for it and hands it over, and checks the rights of its user, the eviction policy and the
replicas. It changes nothing.

Each problem is one line, with its fix. If no agent is running, the command tests the
settings, ports, files and Redis that an agent would use.

With -o json it prints the body of GET /v1/doctor, unchanged. -o name prints the codes
of the problems.`,
		examples: `
			# is anything wrong? (for scripts: exit code 2 says yes)
			peer doctor
			# what is open between this host and one other?
			peer doctor -o template='{{.code}} {{.about}}' n2`,
		exits:     []int{exitNo, exitUnavailable, exitRefused},
		diagnoses: true,
		group:     groupAsk,
		flags:     append(clientFlags(outputFlag()), flagsOf("config")...),
		max:       1,
		run:       runDoctor,
	}
}

func runDoctor(inv *invocation) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	name := ""
	if len(inv.args) > 0 {
		name = inv.args[0]
	}
	body, d, err := inv.diagnose(name)
	if err != nil {
		return err
	}
	var codes []string
	for _, x := range d.Findings {
		codes = append(codes, x.Code)
	}
	err = inv.print(f, document{
		body: body, items: "findings", names: codes,
		table: func(t *table, _ bool) { drawDiagnosis(t, d) },
	})
	if err == nil && len(d.Findings) > 0 {
		return withCode(exitNo, nil)
	}
	return err
}

// diagnose asks the agent for a diagnosis. If none runs on this host, it tests the host
// itself.
func (inv *invocation) diagnose(name string) ([]byte, api.Diagnosis, error) {
	var d api.Diagnosis
	err := inv.findAgent()
	if gone, ok := errors.AsType[*api.UnreachableError](err); ok && inv.meansThisHost(gone.Addr) {
		return inv.diagnoseHost(gone, name)
	}
	if err != nil {
		return nil, d, err
	}
	c, err := inv.client(api.WithTimeout(doctorTimeout))
	if err != nil {
		return nil, d, err
	}
	query := url.Values{}
	if name != "" {
		query.Set("name", name)
	}
	body, err := c.Raw(inv, http.MethodGet, "/v1/doctor", query, nil)
	if err != nil {
		return nil, d, err
	}
	if err := json.Unmarshal(body, &d); err != nil {
		return nil, d, fmt.Errorf("read the agent's answer: %w", err)
	}
	return body, d, nil
}

// meansThisHost reports whether addr, where no agent answers, stands for the agent of this
// host. --addr never does.
func (inv *invocation) meansThisHost(addr string) bool {
	if inv.has("addr") {
		return false
	}
	if u, err := url.Parse(addr); err == nil && strings.HasPrefix(addr, "http") && u.Host != "" {
		addr = net.JoinHostPort(u.Hostname(), "0")
	}
	host, _, _ := net.SplitHostPort(addr)
	own, _ := os.Hostname()
	return inv.envAddr() == "" || strings.Contains(addr, "/") || strings.EqualFold(host, own) || onThisHost(addr)
}

// findAgent checks that an agent answers. It returns soon even if the agent hangs.
func (inv *invocation) findAgent() error {
	c, err := inv.client(api.WithTimeout(healthWithin))
	if err == nil {
		_, err = c.Live(inv)
	}
	return err
}

// diagnoseHost finds out why no agent answers.
func (inv *invocation) diagnoseHost(gone *api.UnreachableError, name string) ([]byte, api.Diagnosis, error) {
	d := agent.Diagnose(inv, inv.sources())
	why, _, _ := strings.Cut(gone.Error(), "; ")
	fix := "fix the problems below, if any, and start it: `systemctl start peer`, or `peer agent`"
	if errors.Is(gone, os.ErrDeadlineExceeded) {
		fix = "its process hangs: `systemctl kill --signal=QUIT peer` writes its stacks to the log, and restarts it"
	}
	d.Findings = append([]api.Finding{{About: []string{"agent"}, Code: "no_agent", Text: why, Fix: fix}}, d.Findings...)
	if name != "" {
		d.Notes = append(d.Notes, api.Note{About: name, Text: "not tested: this needs a running agent"})
	}
	body, err := json.Marshal(d)
	return append(body, '\n'), d, err
}

func drawDiagnosis(t *table, d api.Diagnosis) {
	switch n := len(d.Findings); n {
	case 0:
		t.add(styleGood, "ok", "no problems found")
	case 1:
		t.add(styleBad, "NOT OK", "one problem")
	default:
		t.add(styleBad, "NOT OK", fmt.Sprintf("%d problems", n))
	}
	for _, x := range d.Findings {
		text := x.Text
		if x.Fix != "" {
			text += "; fix: " + x.Fix
		}
		t.add(styleWarn, few(x.About), text)
	}
	for _, n := range d.Notes {
		t.add(styleNone, n.About, n.Text)
	}
}
