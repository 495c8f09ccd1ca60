//go:build linux

// Command crash measures how long a killed or frozen application stays in rotation, for peer and
// Consul.
//
//	crash [-n TRIALS] [-only ROW] PEER CONSUL
//
// Each row starts ten agents on loopback, with default timing. One of Consul's agents is its only
// server. Each trial starts two instances of a service of its own on different agents, waits until
// all agents list both as passing, and sends one of them SIGKILL or SIGSTOP. The result is the time
// until the last agent stops listing it. Both products are observed in the same way, with a blocking
// query for /v1/health/service/NAME?passing on each agent.
//
// The trials of a row overlap, but their signals are spread evenly over ten seconds, which is a
// whole number of check intervals in every row.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	hostCount = 10
	// checkInterval is peer's default. Consul has no default, and is given the same value.
	checkInterval = 10 * time.Second
	// rowTimeout is about three times as long as the slowest row takes.
	rowTimeout = 4 * time.Minute
)

// A row is one way for an application to register, and one way for it to fail.
type row struct {
	name, title string
	signal      syscall.Signal
	registration
}

// A registration is the request that an application sends to its agent. The application expands
// $service and $port.
type registration struct {
	consul             bool // the agents are Consul's
	method, path, body string
}

var (
	held        = registration{method: "POST", path: "/v1/services/$service/hold", body: `{"port":$port}`}
	unchecked   = registration{method: "PUT", path: "/v1/services/$service", body: `{"port":$port}`}
	peerDefault = registration{
		method: "PUT", path: "/v1/services/$service",
		body: `{"port":$port,"check":{"http":"http://127.0.0.1:$port/"}}`,
	}
	peerShort = registration{
		method: "PUT", path: "/v1/services/$service",
		body: `{"port":$port,"check":{"http":"http://127.0.0.1:$port/","interval_ms":2000,"timeout_ms":5000,"fall":1}}`,
	}
	consulDefault = registration{
		consul: true, method: "PUT", path: "/v1/agent/service/register",
		body: `{"Name":"$service","Port":$port,"Check":{"HTTP":"http://127.0.0.1:$port/","Interval":"10s"}}`,
	}
	consulShort = registration{
		consul: true, method: "PUT", path: "/v1/agent/service/register",
		body: `{"Name":"$service","Port":$port,"Check":{"HTTP":"http://127.0.0.1:$port/","Interval":"2s","Timeout":"5s"}}`,
	}
)

var rows = []row{
	{"hold", "killed: peer, held instance", syscall.SIGKILL, held},
	{"port", "killed: peer, no check", syscall.SIGKILL, unchecked},
	{"check", "killed: peer, default HTTP check", syscall.SIGKILL, peerDefault},
	{"consul", "killed: Consul, HTTP check every 10 s", syscall.SIGKILL, consulDefault},
	{"frozen", "frozen: peer, default HTTP check", syscall.SIGSTOP, peerDefault},
	{"frozen-consul", "frozen: Consul, HTTP check every 10 s", syscall.SIGSTOP, consulDefault},
	{"frozen-2s", "frozen: peer, interval 2 s, timeout 5 s, fall 1", syscall.SIGSTOP, peerShort},
	{"frozen-2s-consul", "frozen: Consul, interval 2 s, timeout 5 s", syscall.SIGSTOP, consulShort},
}

func main() {
	if len(os.Args) == 6 && os.Args[1] == applicationArg {
		log.Fatal(runApplication(os.Args[2], os.Args[3], os.Args[4], os.Args[5]))
	}
	trials := flag.Int("n", 9, "trials for each row")
	var names []string
	for _, r := range rows {
		names = append(names, r.name)
	}
	choices := strings.Join(names, ", ")
	flag.Func("only", "measure only this `row`: "+choices, func(name string) error {
		rows = slices.DeleteFunc(rows, func(r row) bool { return r.name != name })
		if len(rows) == 0 {
			return fmt.Errorf("want one of %s", choices)
		}
		return nil
	})
	flag.Parse()
	if flag.NArg() != 2 {
		log.Fatal("usage: crash [-n TRIALS] [-only ROW] PEER CONSUL, with the paths of the two binaries")
	}
	if *trials < 1 {
		log.Fatal("-n: want at least 1")
	}
	fmt.Printf("| | signal → out of rotation on all %d hosts |\n|---|---|\n", hostCount)
	for _, r := range rows {
		binary := flag.Arg(0)
		if r.consul {
			binary = flag.Arg(1)
		}
		times, err := measureRow(r, binary, *trials)
		if err != nil {
			log.Fatalf("%s: %v", r.title, err)
		}
		slices.Sort(times)
		fmt.Printf("| %s | %s (%s..%s) |\n", r.title,
			formatDuration(times[len(times)/2]), formatDuration(times[0]), formatDuration(times[len(times)-1]))
	}
}

// measureRow runs the trials in a new cluster. The first error ends all of them.
func measureRow(r row, binary string, trials int) (times []time.Duration, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), rowTimeout)
	defer cancel()
	c, err := newCluster(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = c.close(err) }()
	if err := c.startAgents(binary, r.consul); err != nil {
		return nil, err
	}
	times = make([]time.Duration, trials)
	var wg sync.WaitGroup
	for i := range trials {
		// An instance enters the rotation just after a check, so its lifetime sets the phase,
		// apart from the jitter that peer adds to each interval.
		phase := checkInterval * time.Duration(2*i+1) / time.Duration(2*trials)
		wg.Go(func() {
			took, err := measureTrial(c, r, i, checkInterval+phase)
			if err != nil {
				c.fail(err)
			}
			times[i] = took
		})
	}
	wg.Wait()
	return times, context.Cause(c.ctx)
}

// measureTrial signals an application that has been in rotation for lifetime, and returns the time
// until no agent lists it. A second instance of the service stays healthy.
func measureTrial(c *cluster, r row, trial int, lifetime time.Duration) (time.Duration, error) {
	service := fmt.Sprint("app", trial)
	passing := "/v1/health/service/" + service + "?passing"
	var application *os.Process // the instance that starts last
	for i := range 2 {
		home := c.hosts[(trial+i)%hostCount] // Consul's server is the last to lose an instance
		var err error
		application, err = c.start("/proc/self/exe", applicationArg, service, r.method, home.registerURL+r.path, r.body)
		if err != nil {
			return 0, err
		}
		if _, _, err := c.awaitAll(passing, i+1); err != nil {
			return 0, err
		}
	}
	signaled := make(chan time.Time, 1)
	timer := time.AfterFunc(lifetime, func() {
		signaled <- time.Now()
		if err := application.Signal(r.signal); err != nil {
			c.fail(err)
		}
	})
	defer timer.Stop()
	first, last, err := c.awaitAll(passing, 1)
	if err != nil {
		return 0, err
	}
	signaledAt := <-signaled
	if first.Before(signaledAt) {
		return 0, fmt.Errorf("%s left the rotation before the signal", service)
	}
	return last.Sub(signaledAt), nil
}

func formatDuration(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%.1f ms", d.Seconds()*1000)
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
