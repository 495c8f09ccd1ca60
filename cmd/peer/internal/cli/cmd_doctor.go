package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/internal/base/warning"
)

// doctorTimeout bounds the request for a diagnosis. It is longer than the agent's own timeout for
// running the tests.
const doctorTimeout = 40 * time.Second

func doctorCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "doctor",
		Synopsis: "[-o FORMAT] [--config FILE] [--addr ADDR] [NAME]",
		Summary:  "test everything, and say how to fix what is wrong",
		Description: `
Tests everything that a cluster depends on, without changing anything.

It tests whether this host and each member (or only NAME) can reach each other at their
advertised addresses over UDP and TCP, and whether large datagrams get through. It also
compares their clocks, keys and versions, and looks for agents that have stalled. If you are
an operator of the agent, it checks this host's settings, files and data directory. In
Redis, it tests acquiring, waiting for and handing over a lock. It also checks the Redis
user's permissions, the eviction policy and the replicas.

It also connects to each in-rotation service instance whose address belongs to this host.
It reports a problem if the port is closed at that address but open at another of the host's
addresses. A port that is closed everywhere is only mentioned, because the instance may
serve UDP.

Each problem is printed on one line, with its fix. If no agent is running, the command tests
the settings, ports, files and Redis that an agent would use. It also checks whether the
permissions of the agent's user or the systemd sandbox in peer.service would block access to
them.

With -o json it prints the diagnosis in the format of GET /v1/doctor. -o name prints the
codes of the problems.`,
		Examples: `
			# is anything wrong? (for scripts: exit code 2 means yes)
			peer doctor
			# test the connection between this host and n2
			peer doctor -o template='{{.code}} {{.about}}' n2`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Page:      "troubleshooting",
		Flags:     append(clientFlags(outputFlag()), settingFlags("config")...),
		Args:      []cmdline.Arg{{Name: "NAME", Optional: true, Complete: completeMembers}},
		Run:       action(runDoctor),
	}
}

func runDoctor(inv *invocation) error {
	inv.locator.IgnoreBadConfig = true
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	name := ""
	if len(inv.Args) > 0 {
		name = inv.Args[0]
	}
	body, d, err := diagnose(inv, name)
	if err != nil {
		return err
	}
	var codes []string
	for _, finding := range d.Findings {
		codes = append(codes, finding.Code)
	}
	err = inv.Print(f, output.Document{
		Body: body, ItemsKey: "findings", Names: codes,
		FillTable: func(t *output.Table, _ bool) { drawDiagnosis(t, d) },
	})
	if err == nil && len(d.Findings) > 0 {
		return exit.WithCode(exit.Negative, nil)
	}
	return err
}

// diagnose returns the agent's diagnosis, as JSON and decoded. If no agent runs on this host, it
// tests the host itself. A non-empty name restricts the network tests to that member.
func diagnose(inv *invocation, name string) ([]byte, api.Diagnosis, error) {
	var d api.Diagnosis
	err := pingAgent(inv)
	if unreachable, ok := errors.AsType[*api.UnreachableError](err); ok && inv.locator.IsLocalAgent(unreachable.Addr) {
		return diagnoseHost(inv, unreachable, name)
	}
	if err != nil {
		return nil, d, err
	}
	c, err := inv.locator.Client(api.WithTimeout(doctorTimeout))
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
		return nil, d, fmt.Errorf("read the agent's response: %w", err)
	}
	more := findingsOfRedisUnit(inv)
	if finding, found := findingAfterRestart(inv, d); found {
		more = append(more, finding)
	}
	if len(more) == 0 {
		return body, d, nil
	}
	d.Findings = append(d.Findings, more...)
	body, err = json.Marshal(d)
	return append(body, '\n'), d, err
}

// findingAfterRestart returns a finding if a restart of the agent would stop locks, for a reason that the
// agent's diagnosis d lacks.
func findingAfterRestart(inv *invocation, d api.Diagnosis) (api.Finding, bool) {
	settings, err := agent.ReadConfigFor(inv.locator.Sources(), "redis")
	if err != nil || d.Redis == nil {
		return api.Finding{}, false
	}
	refusal := refusalAfterRestart(inv, settings.Redis)
	if refusal == nil {
		return api.Finding{}, false
	}
	finding := api.Finding{
		About: []string{"redis"}, Code: warning.ForRedis(string(refusal.Cause)), Fix: refusal.Fix,
		Text: fmt.Sprintf("after a restart, the agent would refuse locks at %s: %v", refusal.Addr, refusal.Err),
	}
	return finding, !slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return f.Code == finding.Code })
}

// pingAgent checks that an agent answers within healthTimeout.
func pingAgent(inv *invocation) error {
	c, err := inv.locator.Client(api.WithTimeout(healthTimeout))
	if err == nil {
		_, err = c.Live(inv)
	}
	return err
}

// diagnoseHost tests this host without an agent, to find out why the agent is unreachable.
func diagnoseHost(inv *invocation, unreachable *api.UnreachableError, name string) ([]byte, api.Diagnosis, error) {
	d := agent.Diagnose(inv, inv.locator.Sources())
	e, _ := agent.Load(inv.locator.Sources()) // d already contains the errors in the settings
	for _, problem := range unitProblems(inv, e) {
		d.Findings = append(d.Findings, api.Finding{
			About: []string{"unit"}, Code: warning.Unit, Text: problem, Fix: "change that, and run `systemctl restart peer`",
		})
	}
	d.Findings = append(d.Findings, findingsOfRedisUnit(inv)...)
	why, _ := unreachable.Explain()
	fix := "fix the problems below, if any, and start the agent: `systemctl start peer`, or `peer agent`"
	if errors.Is(unreachable, os.ErrDeadlineExceeded) {
		fix = "the agent's process hangs: `systemctl kill --signal=QUIT peer` writes its stacks to the log, and restarts it"
	}
	if neterr.DeniedSocket(unreachable) {
		fix = neterr.DeniedSocketFix
	}
	d.Findings = append([]api.Finding{{About: []string{"agent"}, Code: warning.NoAgent, Text: why, Fix: fix}}, d.Findings...)
	if name != "" {
		d.Notes = append(d.Notes, api.Note{About: name, Text: "not tested: this needs a running agent"})
	}
	body, err := json.Marshal(d)
	return append(body, '\n'), d, err
}

func drawDiagnosis(t *output.Table, d api.Diagnosis) {
	switch n := len(d.Findings); {
	case n == 0 && slices.ContainsFunc(d.Notes, func(n api.Note) bool { return n.Warning }):
		t.Add(output.Warn, "ok", "the cluster is healthy, but "+whatNeedsAttention(d.Notes))
	case n == 0:
		t.Add(output.Good, "ok", "no problems found")
	case n == 1:
		t.Add(output.Bad, "NOT OK", "one problem")
	default:
		t.Add(output.Bad, "NOT OK", fmt.Sprintf("%d problems", n))
	}
	rows := summarizeAbsent(d.Findings)
	for i, finding := range rows {
		text := finding.Text
		if finding.Fix != "" {
			text += "; fix: " + finding.Fix
		}
		t.Add(output.Warn, output.JoinTruncated(finding.About), text+problemNumber(i+1, len(rows), len(d.Findings)))
	}
	for _, n := range d.Notes {
		style := output.Plain
		if n.Warning {
			style = output.Warn
		}
		t.Add(style, n.About, n.Text)
	}
}

// whatNeedsAttention returns a clause about the notes that are marked as warnings.
func whatNeedsAttention(notes []api.Note) string {
	kinds := map[api.SubjectKind]bool{}
	for _, n := range notes {
		if n.Warning {
			kinds[n.Kind] = true
		}
	}
	switch {
	case len(kinds) > 1:
	case kinds[api.SubjectService]:
		return "some service instances need attention"
	case kinds[api.SubjectJob]:
		return "some jobs or elections need attention"
	case kinds[api.SubjectRedis]:
		return "Redis needs attention"
	}
	return "some of the notes below need attention"
}

// problemNumber returns the mark that tells a problem from a note without colour. It ends the row,
// because scripts match how rows begin. A single problem is simply the row below the headline.
func problemNumber(row, rows, problems int) string {
	switch {
	case problems == 1:
		return ""
	case row == rows && rows < problems: // the row from summarizeAbsent
		return fmt.Sprintf(" [PROBLEMS %d to %d]", row, problems)
	}
	return fmt.Sprintf(" [PROBLEM %d]", row)
}

// maxAbsentListed is how many failed or unseen members get a finding of their own in the text. Each
// finding wraps to about four lines, so more would push the other problems off the screen.
const maxAbsentListed = 3

// summarizeAbsent replaces the findings about failed and unseen members with one, if there are many.
func summarizeAbsent(findings []api.Finding) []api.Finding {
	var names []string
	var others []api.Finding
	for _, f := range findings {
		switch f.Code {
		case warning.Failed, warning.Unseen:
			names = append(names, f.About...)
		default:
			others = append(others, f)
		}
	}
	if len(names) <= maxAbsentListed {
		return findings
	}
	slices.Sort(names)
	return append(others, api.Finding{
		About: []string{"members"},
		// The text has no count, because the agent tests only a limited number of absent members.
		Text: strings.Join(names[:maxAbsentListed], ", ") + " and others have failed or are missing: " +
			"`peer members` lists them, and `peer doctor NAME` tests one",
		Fix: "start their agents or repair the network; if they will not come back, run `peer forget --failed`, " +
			"and start short-lived hosts with --ephemeral",
	})
}
