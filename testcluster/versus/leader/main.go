//go:build linux

// Command leader measures the time without a leader after a fault, for peer, Consul and etcd.
//
// Each trial starts a new server and two candidates on loopback. It waits until the first leads and
// the second waits, causes the fault, and measures until the second one's command prints a line.
// The faults:
//
//   - stop: TERM to the leader's process group.
//   - kill -9: KILL to the leader's own process, and not to its children.
//   - power loss: STOP to all processes of the leader's host, so that it closes no connection and
//     sends nothing more.
//
// The programs peer, redis-server, consul, etcd and etcdctl must be on the PATH. products.go has
// their settings.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// ttl matches the session TTL of `consul lock`, which has no flag to change it.
	ttl = 15 * time.Second
	// stepTimeout exceeds the longest time to live here, the 60 s of `etcdctl elect`.
	stepTimeout = 90 * time.Second
)

var faults = []string{"stop", "kill -9", "power loss"}

func main() {
	rounds := flag.Int("n", 3, "rounds; a cell is their median")
	flag.Func("only", "cause only this `fault`", func(s string) error {
		if !slices.Contains(faults, s) {
			return fmt.Errorf("want one of %q", faults)
		}
		faults = []string{s}
		return nil
	})
	flag.Parse()
	if *rounds < 1 {
		log.Fatal("-n: want at least 1")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	rows := make([]string, len(products))
	errs := make([]error, len(products))
	var wg sync.WaitGroup
	for i, p := range products { // concurrently, because trials mostly sleep
		wg.Go(func() { rows[i], errs[i] = row(ctx, p, *rounds) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("|  | %s |\n|---|%s\n", strings.Join(faults, " | "), strings.Repeat("---|", len(faults)))
	for _, row := range rows {
		fmt.Println(row)
	}
}

// row measures p under each fault, and returns its row of the Markdown table.
func row(ctx context.Context, p product, rounds int) (string, error) {
	out := "| " + p.name + " |"
	for _, fault := range faults {
		var gaps []time.Duration
		note := ""
		for round := range rounds {
			// The rounds spread the moment of the fault evenly between two lease renewals.
			const renewInterval = ttl / 3
			phase := renewInterval * time.Duration(2*round+1) / time.Duration(2*rounds)
			leadTime := renewInterval + phase
			gap, overlap, err := measure(ctx, p, fault, leadTime)
			if err != nil {
				return "", fmt.Errorf("%s, %s: %w", p.name, fault, err)
			}
			log.Printf("%s, %s: %s", p.name, fault, formatDuration(gap))
			gaps = append(gaps, gap)
			if overlap {
				note = ", the old command still runs"
			}
		}
		slices.Sort(gaps)
		out += fmt.Sprintf(" %s (%s..%s)%s |", formatDuration(gaps[rounds/2]), formatDuration(gaps[0]), formatDuration(gaps[rounds-1]), note)
	}
	return out, nil
}

func formatDuration(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%.1f ms", d.Seconds()*1000)
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

// measure causes the fault when the first candidate has led for leadTime. It returns the time until
// the second one leads, and whether a process of the first one's command still runs then.
func measure(ctx context.Context, p product, fault string, leadTime time.Duration) (gap time.Duration, overlap bool, err error) {
	t, err := newTrial(ctx)
	if err != nil {
		return 0, false, err
	}
	defer func() { err = t.close(err) }()
	hosts := p.start(t)
	first := t.start(hosts[0].candidate...)
	t.awaitLeader(first)
	second := t.start(hosts[1].candidate...)
	select {
	case <-second.elected:
		return 0, false, errors.New("two lead before the fault")
	case <-t.ctx.Done():
		return 0, false, context.Cause(t.ctx)
	case <-time.After(leadTime):
	}
	processTree := t.processTree(first)
	began := time.Now()
	switch fault {
	case "stop":
		err = syscall.Kill(-first.Pid, syscall.SIGTERM)
	case "kill -9":
		err = first.Kill()
	default:
		for _, process := range append(processTree, hosts[0].agents...) {
			err = errors.Join(err, process.Signal(syscall.SIGSTOP))
		}
	}
	gap = t.awaitLeader(second).Sub(began)
	overlap = slices.ContainsFunc(processTree, func(p *os.Process) bool {
		name, state, _ := procStat(p.Pid)
		return name == "sleep" && state == "S"
	})
	return gap, overlap, errors.Join(err, context.Cause(t.ctx))
}
