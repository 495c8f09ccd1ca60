package paging

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/testcluster"
)

const (
	step          = 15 * time.Second // the example's scrape interval, and the resolution of a recording
	scrapeTimeout = 10 * time.Second // Prometheus's default

	agentJob   = "peer-agent" // the job that scrapes agents, and the service under which they are discovered
	serviceJob = "peer"       // the example's job that scrapes every service
	agentPort  = 7980
)

// A recording maps each series to its value at each step, in promtool's notation.
type recording map[string][]string

func (r recording) add(series string, at int, value string) {
	for len(r[series]) < at {
		r[series] = append(r[series], "_")
	}
	r[series] = append(r[series], value)
}

// A target is a port that is scraped, with the labels that Prometheus adds to its samples.
type target struct {
	node                            *testcluster.Node
	port                            int
	job, instance, cluster, service string
}

// monitoring says how Prometheus is configured. The zero value scrapes a fixed list of agents every
// 15 seconds.
type monitoring struct {
	interval   time.Duration
	discovered bool   // the agents are registered as a service, and are found through it
	twice      bool   // the job for services scrapes the discovered agents too
	job        string // the name of the job that scrapes agents; default: agentJob
	routed     bool   // the operator has added the label team=ops to every rule
}

// A scraper records what Prometheus would store. It reaches every host, even across a partition.
type scraper struct {
	monitoring
	wanted map[string]bool // the names of the metrics to record

	mu           sync.Mutex
	hosts        []*host         // in the order of their start
	noAgents     bool            // the list of agents is empty
	disconnected map[string]bool // by instance

	// These fields belong to the goroutine of run.
	services []target            // the last answer of discovery
	previous map[target][]string // the series of each target's last scrape
	samples  recording
}

func (s *scraper) addHost(h *host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hosts = append(s.hosts, h)
}

func (s *scraper) listHosts() []*host {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hosts
}

// loseAgents empties the list of agents, as a broken discovery does.
func (s *scraper) loseAgents() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noAgents = true
}

// loseCollector ends the samples of h's agent without stale markers or a failed scrape.
func (s *scraper) loseCollector(h *host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	disconnected := map[string]bool{h.Name: true} // a copy, because run may be reading the old map
	maps.Copy(disconnected, s.disconnected)
	s.disconnected = disconnected
}

// run records from now until the duration has passed.
func (s *scraper) run(ctx context.Context, duration time.Duration) {
	s.previous = map[target][]string{}
	s.samples = recording{}
	ticker := time.NewTicker(step)
	defer ticker.Stop()
	for at := range int(duration/step) + 1 {
		s.record(ctx, at)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// record scrapes the targets that are due at a step, and marks the series that have ended as stale.
func (s *scraper) record(ctx context.Context, at int) {
	targets, disconnected := s.targets(ctx)
	results := make([]map[string]string, len(targets))
	var scrapes sync.WaitGroup
	for i, t := range targets {
		// Like Prometheus, spread the targets over the interval.
		due := (at+i)%max(1, int(s.interval/step)) == 0
		if due && !disconnected[t.instance] {
			scrapes.Go(func() { results[i] = s.scrape(ctx, t) })
		}
	}
	scrapes.Wait()
	for i, t := range targets {
		if results[i] != nil {
			s.store(t, at, results[i])
		}
	}
	for t := range s.previous {
		if !slices.Contains(targets, t) && !disconnected[t.instance] {
			s.store(t, at, nil)
		}
	}
}

func (s *scraper) store(t target, at int, values map[string]string) {
	for series, value := range values {
		s.samples.add(series, at, value)
	}
	for _, series := range s.previous[t] {
		if values[series] == "" {
			s.samples.add(series, at, "stale")
		}
	}
	s.previous[t] = slices.Collect(maps.Keys(values))
}

// targets returns the present targets of both jobs, and the instances that have lost their collector.
func (s *scraper) targets(ctx context.Context) (targets []target, disconnected map[string]bool) {
	s.mu.Lock()
	hosts, noAgents, disconnected := s.hosts, s.noAgents, s.disconnected
	s.mu.Unlock()
	// Ask the oldest agent of the first cluster that responds. If none does, Prometheus keeps its targets.
	for _, h := range hosts {
		services, err := discover(ctx, h, hosts)
		if err == nil && h.cluster == hosts[0].cluster {
			s.services = services
			break
		}
	}
	for _, h := range hosts {
		registered := slices.ContainsFunc(s.services, func(t target) bool { return t.node == h.Node && t.service == agentJob })
		listed := registered || !s.discovered
		if listed && !noAgents {
			targets = append(targets, target{node: h.Node, port: agentPort, job: cmp.Or(s.job, agentJob), instance: h.Name, cluster: h.cluster})
		}
	}
	for _, t := range s.services {
		if t.service != agentJob || s.twice {
			targets = append(targets, t)
		}
	}
	return targets, disconnected
}

// discover returns the service instances that the agent of source lists, labelled as in the
// example's prometheus.yml.
func discover(ctx context.Context, source *host, hosts []*host) ([]target, error) {
	body, err := get(ctx, source.Node, agentPort, "/v1/sd/prometheus")
	if err != nil {
		return nil, err
	}
	var groups []struct {
		Targets [1]string
		Labels  map[string]string
	}
	if err := json.Unmarshal(body, &groups); err != nil {
		return nil, err
	}
	var targets []target
	for _, g := range groups {
		_, port, _ := net.SplitHostPort(g.Targets[0])
		t := target{job: serviceJob, instance: g.Targets[0], service: g.Labels["__meta_peer_service"]}
		t.port, _ = strconv.Atoi(port)
		t.node = hosts[slices.IndexFunc(hosts, func(h *host) bool { return h.Name == g.Labels["__meta_peer_node"] })].Node
		targets = append(targets, t)
	}
	return targets, nil
}

// sampleLine matches a line of /metrics: the name, the labels and the value.
var sampleLine = regexp.MustCompile(`^(\w+)(?:\{(.*)\})? (\S+)$`)

// scrape returns the values of t's series, including up.
func (s *scraper) scrape(ctx context.Context, t target) map[string]string {
	targetLabels := fmt.Sprintf("job=%q,instance=%q", t.job, t.instance)
	if t.cluster != "" {
		targetLabels += fmt.Sprintf(",cluster=%q", t.cluster)
	}
	if t.service != "" {
		targetLabels += fmt.Sprintf(",service=%q", t.service)
	}
	up := "up{" + targetLabels + "}"
	body, err := get(ctx, t.node, t.port, "/metrics")
	if err != nil {
		return map[string]string{up: "0"}
	}
	values := map[string]string{up: "1"}
	for line := range strings.SplitSeq(string(body), "\n") {
		if end := strings.IndexAny(line, "{ "); end < 0 || !s.wanted[line[:end]] {
			continue
		}
		m := sampleLine.FindStringSubmatch(line)
		labels := "," + m[2]
		if t.cluster != "" { // the target's label wins, and the agent's is renamed
			labels = strings.Replace(labels, `,cluster="`, `,exported_cluster="`, 1)
		}
		values[m[1]+"{"+targetLabels+labels+"}"] = m[3]
	}
	return values
}

// get requests a path from a port of n's host.
func get(ctx context.Context, n *testcluster.Node, port int, path string) ([]byte, error) {
	client := http.Client{
		Timeout:   scrapeTimeout,
		Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true, DisableCompression: true},
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+loopback(port)+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }
