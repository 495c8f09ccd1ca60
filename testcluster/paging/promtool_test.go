package paging

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

const (
	examples = "../../cmd/peer/examples/prometheus/"
	runbook  = "../../cmd/peer/manual/alerts.md"
)

// shipped has the rules and the dashboard that users get.
type shipped struct {
	promtool  string
	ruleFiles []string
	tiles     map[string]string // the query of each stat tile, by title
	words     map[string]bool   // every word of the rules and tiles, which includes the metrics' names
}

// runbookRule matches the indented rule for a service that must exist.
var runbookRule = regexp.MustCompile(`(?m)^ +- alert: BillingMissing\n(?: +.*\n)+`)

func loadShipped(t *testing.T) shipped {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		testenv.Unavailable(t, "promtool", "no promtool on the PATH (Debian: prometheus): the alerts are not replayed")
	}
	billing := runbookRule.FindString(readFile(t, runbook))
	if billing == "" {
		t.Fatalf("%s has no rule BillingMissing", runbook)
	}
	rules := readFile(t, examples+"alerts.yml")
	s := shipped{promtool: promtool, tiles: map[string]string{}, words: map[string]bool{}}
	s.ruleFiles = []string{writeFile(t, rules), writeFile(t, "groups:\n- name: runbook\n  rules:\n"+billing)}

	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(readFile(t, examples+"dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, p := range dashboard.Panels {
		if p.Type == "stat" {
			s.tiles[p.Title] = p.Targets[0].Expr
		}
	}
	for _, word := range regexp.MustCompile(`\w+`).FindAllString(fmt.Sprint(rules, billing, s.tiles), -1) {
		s.words[word] = true
	}
	return s
}

// withRoutingLabel returns s with the label team=ops on each rule of alerts.yml.
func (s shipped) withRoutingLabel(t *testing.T) shipped {
	rules := strings.NewReplacer("labels: {", "labels: {team: ops, ", "- record:", "- labels: {team: ops}\n        record:").Replace(readFile(t, s.ruleFiles[0]))
	s.ruleFiles = []string{writeFile(t, rules), s.ruleFiles[1]}
	return s
}

// A firing describes an alert that has fired. Its times count from the start of the situation.
type firing struct {
	first, last time.Duration
	total       time.Duration // less than last - first + step if the alert was resolved in between
}

// An outcome is what the person on call saw.
type outcome struct {
	alerts    map[string]firing  // by the result of alertName
	tiles     map[string]float64 // the value at the end, by title; a tile without data is missing
	tilePeaks map[string]float64 // the highest value since the start of the situation
}

// replay evaluates the rules at every step of a recording, and the tiles.
func (s shipped) replay(t *testing.T, samples recording) outcome {
	const firingAlerts = `ALERTS{alertstate="firing"}`
	whole := fmt.Sprintf("[%.0fs:%v]", (warmUp + watched).Seconds(), step)
	queries := map[string]string{
		"first": "min_over_time(timestamp(" + firingAlerts + ")" + whole + ")",
		"last":  "max_over_time(timestamp(" + firingAlerts + ")" + whole + ")",
		"count": "count_over_time(" + firingAlerts + whole + ")",
	}
	for title, expr := range s.tiles {
		queries["end "+title] = expr
		queries["peak "+title] = fmt.Sprintf("max_over_time((%s)[%.0fs:%v])", expr, watched.Seconds(), step)
	}
	o := outcome{map[string]firing{}, map[string]float64{}, map[string]float64{}}
	for _, r := range s.query(t, samples, queries) {
		kind, title, _ := strings.Cut(r.query, " ")
		name := alertName(r.labels)
		f := o.alerts[name]
		switch kind {
		case "end":
			o.tiles[title] += r.value
			continue
		case "peak":
			o.tilePeaks[title] += r.value
			continue
		case "first":
			f.first = time.Duration(r.value)*time.Second - warmUp
		case "last":
			f.last = time.Duration(r.value)*time.Second - warmUp
		case "count":
			f.total = time.Duration(r.value) * step
		}
		o.alerts[name] = f
	}
	return o
}

// alertName returns an alert's severity, name and other labels, such as
// "critical PeerServiceDown cluster=east name=web". It omits the label of the agents' job.
func alertName(labels [][2]string) string {
	var severity, name, others string
	for _, l := range labels {
		switch {
		case l[0] == "severity":
			severity = l[1]
		case l[0] == "alertname":
			name = l[1]
		case l[0] != "alertstate" && l != [2]string{"job", agentJob}:
			others += " " + l[0] + "=" + l[1]
		}
	}
	return severity + " " + name + others
}

// A result is one sample that a query has returned.
type result struct {
	query  string // the query's key
	labels [][2]string
	value  float64
}

var (
	printedSample = regexp.MustCompile(`\{([^{}]*)\} ([-+.\dE]+)`)
	printedLabel  = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// query evaluates queries at the end of a recording. promtool prints results only if they differ from
// what a test expects, so query writes a test that expects none, and reads them from its failure.
func (s shipped) query(t *testing.T, samples recording, queries map[string]string) []result {
	type object = map[string]any
	var series []object
	for name, values := range samples {
		series = append(series, object{"series": name, "values": strings.Join(values, " ")})
	}
	var tagged []string
	for key, expr := range queries {
		tagged = append(tagged, fmt.Sprintf(`label_replace(%s, "query", %q, "", "")`, expr, key))
	}
	check := object{"expr": strings.Join(tagged, " or "), "eval_time": (warmUp + watched).String()}
	file, err := json.Marshal(object{ // JSON is valid YAML
		"rule_files":          s.ruleFiles,
		"evaluation_interval": step.String(),
		"tests":               []object{{"interval": step.String(), "input_series": series, "promql_expr_test": []object{check}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), s.promtool, "test", "rules", writeFile(t, string(file))).CombinedOutput()
	_, printed, found := strings.Cut(string(out), " got: ")
	if !found {
		t.Fatalf("promtool printed no results (error %v):\n%s", err, out)
	}
	var results []result
	for _, sample := range printedSample.FindAllStringSubmatch(printed, -1) {
		var r result
		if r.value, err = strconv.ParseFloat(sample[2], 64); err != nil {
			t.Fatal(err)
		}
		for _, l := range printedLabel.FindAllStringSubmatch(sample[1], -1) {
			if l[1] == "query" {
				r.query = l[2]
			} else {
				r.labels = append(r.labels, [2]string{l[1], l[2]})
			}
		}
		results = append(results, r)
	}
	return results
}

func readFile(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// writeFile writes text to a new temporary file, and returns its path.
func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
