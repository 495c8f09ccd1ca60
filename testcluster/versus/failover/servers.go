//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// redisServer starts a Redis that keeps its data only in memory.
const redisServer = `exec redis-server --protected-mode no --save "" --repl-diskless-sync-delay 0`

// redisPort is the port of the servers that the Sentinels monitor.
const redisPort = 6379

// startReplicated starts a primary on host 0 and its replicas on the others, with further options. It
// returns the primary's URL.
func (s *site) startReplicated(port int, options string) (url string) {
	server := fmt.Sprintf("mkdir %[1]d; %[2]s --dir %[1]d --port %[1]d %[3]s", port, redisServer, options)
	s.start(0, server)
	for host := 1; host < hostCount; host++ {
		s.start(host, fmt.Sprintf("%s --replicaof %s %d", server, s.ip(0), port))
	}
	url = fmt.Sprintf("redis://%s:%d", s.ip(0), port)
	s.awaitScript(fmt.Sprintf(`[ "$(redis-cli -u %s INFO replication | grep -c state=online)" = 2 ]`, url))
	return url
}

// startSentinels starts a Sentinel on each host, with the timeouts of the manual's recipe. It returns
// peer's URL for them.
func (s *site) startSentinels() (url string) {
	config := fmt.Sprintf(`protected-mode no
		sentinel monitor main %s %d 2
		sentinel down-after-milliseconds main 5000
		sentinel failover-timeout main 10000`, s.ip(0), redisPort)
	for host := range hostCount {
		s.start(host, "echo '"+config+"' >sentinel.conf; exec redis-server sentinel.conf --sentinel")
	}
	for host := range hostCount {
		s.awaitScript("redis-cli -h " + s.ip(host) + " -p 26379 INFO sentinel | grep -q slaves=2,sentinels=3")
	}
	return s.sentinelURL()
}

func (s *site) sentinelURL() string {
	return fmt.Sprintf("redis+sentinel://%s,%s,%s/main", s.ip(0), s.ip(1), s.ip(2))
}

// startIndependent starts a Redis without replicas on each host, and returns their addresses.
func (s *site) startIndependent() (addrs []string) {
	for host := range hostCount {
		s.start(host, redisServer+" --port 6380")
		s.awaitScript("redis-cli -h " + s.ip(host) + " -p 6380 PING")
		addrs = append(addrs, s.ip(host)+":6380")
	}
	return addrs
}

// startConsul starts a Consul server on each host, with the default timing. It returns the host of
// their Raft leader.
func (s *site) startConsul() (leader int) {
	for host := range hostCount {
		s.start(host, fmt.Sprintf("exec consul agent -server -bootstrap-expect 3 -node %s -bind %s -client 0.0.0.0 -data-dir consul "+
			"-retry-join %s -retry-interval 1s -hcl 'disable_update_check = true'", s.name(host), s.ip(host), s.ip(0)))
	}
	for host := range hostCount {
		s.awaitScript("consul lock -http-addr " + s.ip(host) + ":8500 ready true")
	}
	s.await("Consul's leader", func() bool {
		address, _ := callConsul(context.Background(), http.MethodGet, s.consulURL(0)+"/status/leader", "")
		for leader = range hostCount {
			if strings.Contains(address, s.ip(leader)+":") {
				return true
			}
		}
		return false
	})
	return leader
}

func (s *site) consulURL(host int) string { return "http://" + s.ip(host) + ":8500/v1" }

// consulClient keeps a connection for each goroutine, and uses no proxy.
var consulClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: goroutines}}

// callConsul sends a request to Consul's HTTP API, and returns the body of the response.
func callConsul(ctx context.Context, method, url, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	resp, err := consulClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	reply, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, reply)
	}
	return strings.TrimSpace(string(reply)), err
}
