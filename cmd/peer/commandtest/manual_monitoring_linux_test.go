package commandtest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// monitoringBlock returns the first fenced block of the monitoring page that contains word. values
// are pairs of old and new text; each old text must occur in the block.
func monitoringBlock(t *testing.T, word string, values ...string) string {
	t.Helper()
	page, _ := manual.Page("monitoring")
	for _, m := range regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```").FindAllStringSubmatch(page, -1) {
		if !strings.Contains(m[1], word) {
			continue
		}
		for i := 0; i < len(values); i += 2 {
			if !strings.Contains(m[1], values[i]) {
				t.Fatalf("this block of the monitoring page lacks %q:\n%s", values[i], m[1])
			}
		}
		return strings.NewReplacer(values...).Replace(m[1])
	}
	t.Fatalf("no block of the monitoring page contains %q", word)
	return ""
}

// A monitoredHost is an agent process that reads its settings from a file.
type monitoredHost struct {
	*process
	gossip, api, metrics string
}

// startMonitoredHost starts an agent with the page's metrics port and service, and further settings.
func startMonitoredHost(t *testing.T, name, settings string) *monitoredHost {
	t.Helper()
	h := &monitoredHost{gossip: freeAddr(), api: freeAddr(), metrics: freeAddr()}
	_, port, _ := net.SplitHostPort(h.metrics)
	settings += "\n" + monitoringBlock(t, "metrics:", "0.0.0.0:7981", h.metrics) + monitoringBlock(t, "services:", "7981", port)
	h.process = startTool(t, "peer", "agent", "--config", putFile(t, t.TempDir(), "peer.yaml", settings),
		"--name", name, "--bind", h.gossip, "--http", h.api, "--socket", "none")
	testenv.Eventually(t, "agent "+name+" responds", func() bool {
		code, _, _ := runInProcess(t, nil, "status", "--addr", h.api)
		return code == 0
	})
	return h
}

// awaitSeries waits until a query returns exactly the wanted series, each as "JOB CLUSTER INSTANCE VALUE".
func awaitSeries(t *testing.T, prometheus, query string, want ...string) {
	t.Helper()
	slices.Sort(want)
	var got []string
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		res, err := http.Get("http://" + prometheus + "/api/v1/query?query=" + url.QueryEscape(query))
		if err != nil {
			continue
		}
		var doc struct {
			Data struct {
				Result []struct {
					Metric map[string]string
					Value  [2]any
				}
			}
		}
		err = json.NewDecoder(res.Body).Decode(&doc)
		res.Body.Close()
		got = nil
		for _, r := range doc.Data.Result {
			got = append(got, fmt.Sprintf("%s %s %s %s", r.Metric["job"], r.Metric["cluster"], r.Metric["instance"], r.Value[1]))
		}
		slices.Sort(got)
		if err == nil && slices.Equal(got, want) {
			return
		}
	}
	t.Fatalf("%s = %q, want %q", query, got, want)
}

// The agents keep their default cluster name, so east can only come from the recipe's label.
const aliveMembers = `peer_members{state="alive", exported_cluster="peer"}`

func TestMonitoringFixedListReportsAStoppedAgent(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	a := startMonitoredHost(t, "a", "")
	b := startMonitoredHost(t, "b", "join: ["+a.gossip+"]")
	cfg := monitoringBlock(t, "host-b", "host-a:7981", a.metrics, "host-b:7981", b.metrics, "15s", "1s")
	prometheus := startPrometheus(t, putFile(t, t.TempDir(), "prometheus.yml", cfg))
	awaitSeries(t, prometheus, aliveMembers, "peer-agent east "+a.metrics+" 2", "peer-agent east "+b.metrics+" 2")
	_ = b.Process.Signal(syscall.SIGTERM)
	awaitSeries(t, prometheus, "up", "peer-agent east "+a.metrics+" 1", "peer-agent east "+b.metrics+" 0")
}

func TestMonitoringDiscoveryKeepsACrashedAgentAndDropsAStoppedOne(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	a := startMonitoredHost(t, "a", "")
	crashed := startMonitoredHost(t, "b", "join: ["+a.gossip+"]")
	stopped := startMonitoredHost(t, "c", "join: ["+a.gossip+"]")
	cfg := monitoringBlock(t, "http_sd_configs", "127.0.0.1:7980", a.api, "15s", "1s")
	prometheus := startPrometheus(t, putFile(t, t.TempDir(), "prometheus.yml", cfg))
	awaitSeries(t, prometheus, aliveMembers,
		"peer-agent east "+a.metrics+" 3", "peer-agent east "+crashed.metrics+" 3", "peer-agent east "+stopped.metrics+" 3")
	_ = crashed.Process.Kill()
	awaitSeries(t, prometheus, `peer_members{state="failed"}`, "peer-agent east "+a.metrics+" 1", "peer-agent east "+stopped.metrics+" 1")
	_ = stopped.Process.Signal(syscall.SIGTERM)
	awaitSeries(t, prometheus, "up", "peer-agent east "+a.metrics+" 1", "peer-agent east "+crashed.metrics+" 0")
}

func TestMonitoringCollectorsNameTheirHosts(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	binary := requireTool(t, "prometheus")
	agentMode := "--agent"
	if help, _ := exec.Command(binary, "--help").CombinedOutput(); !strings.Contains(string(help), "--[no-]agent") {
		agentMode = "--enable-feature=agent" // before Prometheus 3
	}
	central := freeAddr()
	startTool(t, binary, "--config.file="+emptyFile(t), "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+central,
		"--web.enable-remote-write-receiver")
	startCollector := func(name string, h *monitoredHost) *process {
		cfg := monitoringBlock(t, "remote_write", "127.0.0.1:7980", h.api, "host-a", name, "prometheus.lan:9090", central, "15s", "1s")
		return startTool(t, binary, agentMode, "--config.file="+putFile(t, t.TempDir(), "prometheus.yml", cfg),
			"--storage.agent.path="+t.TempDir(), "--web.listen-address="+freeAddr())
	}
	a := startMonitoredHost(t, "a", "")
	b := startMonitoredHost(t, "b", "join: ["+a.gossip+"]")
	startCollector("host-a", a)
	collector := startCollector("host-b", b)
	awaitSeries(t, central, aliveMembers, "peer-agent east host-a 2", "peer-agent east host-b 2")
	// Host b loses power. Only the other agent's metrics show it.
	_ = collector.Process.Kill()
	collector.code()
	_ = b.Process.Kill()
	awaitSeries(t, central, `peer_members{state="failed"} > 0`, "peer-agent east host-a 1")
	awaitSeries(t, central, "up", "peer-agent east host-a 1", "peer-agent east host-b 1")
}

// The example scrapes an agent once, with a cluster label, even if its metrics port is a service.
func TestExamplePrometheusScrapesARegisteredAgentOnce(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	a := startMonitoredHost(t, "a", "")
	web := startBackend(t, "web")
	if code, _, said := runInProcess(t, nil, "services", "register", "web", "--port", fmt.Sprint(web.port), "--addr", a.api); code != 0 {
		t.Fatal(said)
	}
	prometheus := startPrometheus(t, copyExample(t, t.TempDir(), "prometheus/prometheus.yml", "127.0.0.1:7980", a.api, "15s", "1s"))
	webSeries := fmt.Sprintf("peer  127.0.0.1:%d 1", web.port)
	awaitSeries(t, prometheus, `up{service="web"} and count_over_time(up[1m]) > 2`, webSeries)
	awaitSeries(t, prometheus, "up", webSeries, "peer-agent peer "+a.api+" 1")
}

// The page's pipe delivers the agent's JSON lines to syslog, and its command changes their level.
func TestMonitoringLogRecipesReachSyslog(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	requireTool(t, "logger")
	const page = "../manual/monitoring.md"
	socket := filepath.Join(testenv.ShortDir(t), "log")
	syslog, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer syslog.Close()
	awaitLine := func(pattern string) {
		t.Helper()
		_ = syslog.SetReadDeadline(time.Now().Add(30 * time.Second))
		line := make([]byte, 4096)
		for {
			n, _, err := syslog.ReadFrom(line)
			if err != nil {
				t.Fatalf("syslog got no line that matches %s: %v", pattern, err)
			}
			if regexp.MustCompile(pattern).Match(line[:n]) {
				return
			}
		}
	}
	agentSocket := testenv.Socket(t)
	settings := fmt.Sprintf("{bind: '127.0.0.1:0', http: {addr: none, socket: '%s'}, log: {format: json}}", agentSocket)
	pipe := findLines(t, page, ` +(peer agent .*logger .*)`)[0]
	startTool(t, "env", "PEER_CONFIG="+putFile(t, t.TempDir(), "peer.yaml", settings), "sh", "-c", pipe+" --socket "+socket)
	awaitLine(`^<13>.* peer: \{"@level":"info","@message":"agent is up","@module":"peer","@timestamp":`)
	args := strings.Fields(findLines(t, page, ` +peer (log-level .*)`)[0])
	if code, _, said := runInProcess(t, []string{"PEER_HTTP_ADDR=unix://" + agentSocket}, args...); code != 0 {
		t.Fatal(said)
	}
	awaitLine(`^<13>.* peer: \{"@level":"debug"`)
}
