//go:build linux

package main

import (
	"fmt"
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
