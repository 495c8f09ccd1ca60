//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// A product is a leader election tool under comparison. Its start function starts the servers,
// and returns two hosts that are ready to run a candidate.
type product struct {
	name  string
	start func(*trial) [2]host
}

// A host describes the processes of one simulated machine.
type host struct {
	candidate []string      // command line of the election candidate
	agents    []*os.Process // local agents, which a power loss stops too
}

// leaderCommand is the command that a candidate runs while it leads.
var leaderCommand = []string{"sh", "-c", "echo " + leaderLine + "; exec sleep 600"}

var products = []product{
	{"`peer elect`", peer},
	{"`consul lock`", consul},
	{"`etcdctl lock`", etcd(slices.Concat([]string{"lock", fmt.Sprint("--ttl=", ttl.Seconds()), "job", "--"}, leaderCommand))},
	{"`etcdctl elect` (60 s)", etcd([]string{"elect", "job", leaderLine})}, // it runs no command, and has no --ttl
}

// peer starts Redis without persistence. The candidates use it directly, without an agent.
func peer(t *trial) [2]host {
	port := t.freePort()
	t.start("redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", t.dir)
	url := "redis://127.0.0.1:" + port
	t.retry("peer", "lock", "--redis", url, "ready", "--", "true")
	h := host{candidate: slices.Concat([]string{"peer", "elect", "--redis", url, "--ttl", ttl.String(), "job", "--"}, leaderCommand)}
	return [2]host{h, h}
}

// consul starts one server, and a client agent on each host, so that gossip may end a session
// before its TTL does. All timing is the default, including the lock-delay of 15 s, for which
// `consul lock` has no flag. -dev would change the timing of gossip.
func consul(t *trial) (hosts [2]host) {
	agent := func(name, gossip, http string, more ...string) *os.Process {
		return t.start(append([]string{
			"consul", "agent", "-node", name, "-bind", "127.0.0.1", "-data-dir", filepath.Join(t.dir, name),
			"-hcl", "disable_update_check = true",
			"-hcl", fmt.Sprintf("ports { serf_lan = %s, http = %s, server = %s, serf_wan = -1, dns = -1 }", gossip, http, t.freePort()),
		}, more...)...).Process
	}
	seed := t.freePort()
	agent("server", seed, t.freePort(), "-server", "-bootstrap")
	for i := range hosts {
		http := t.freePort()
		hosts[i].agents = []*os.Process{agent(fmt.Sprint("host", i), t.freePort(), http, "-retry-join", "127.0.0.1:"+seed, "-retry-interval", "1s")}
		lock := []string{"consul", "lock", "-http-addr", "127.0.0.1:" + http, "-shell=false"}
		t.retry(slices.Concat(lock, []string{"ready", "true"})...)
		hosts[i].candidate = slices.Concat(lock, []string{"job"}, leaderCommand)
	}
	return hosts
}

// etcd returns a start function for one server with the default timing. The candidates run etcdctl
// with args.
func etcd(args []string) func(*trial) [2]host {
	return func(t *trial) [2]host {
		clients := "http://127.0.0.1:" + t.freePort()
		peers := "http://127.0.0.1:" + t.freePort()
		t.start("etcd", "--data-dir", filepath.Join(t.dir, "etcd"), "--listen-client-urls", clients, "--advertise-client-urls", clients,
			"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers)
		t.retry("etcdctl", "--endpoints", clients, "endpoint", "health")
		h := host{candidate: append([]string{"etcdctl", "--endpoints", clients}, args...)}
		return [2]host{h, h}
	}
}
