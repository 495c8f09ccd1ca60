//go:build linux

// Command shards measures the resource use and handover time of `peer elect --shards`, for each
// peer binary on the command line.
//
//	go run ./shards PEER...
//
// All hosts are agents on loopback with one redis-server, which must be on the PATH, as must bash.
// Resource use covers the candidate (the `peer elect` process) and its guards (the child processes
// that supervise the workers), but not the workers or the agent.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

const (
	// settleTime is the wait before a measurement, so that guards that start late are counted.
	settleTime = 5 * time.Second
	// idlePeriod is how long idle CPU use is measured. It covers three renewals of each lock.
	idlePeriod = 15 * time.Second
)

func main() {
	drains := flag.Int("n", 5, "number of drains; the table shows the median of each drain's longest gap")
	flag.Parse()
	if flag.NArg() == 0 || *drains < 1 {
		log.Fatal("usage: shards [-n DRAINS] PEER...")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	fmt.Println("| binary | processes | memory (PSS) | idle CPU | without an owner |\n|---|---|---|---|---|")
	for _, binary := range flag.Args() {
		row, err := measure(ctx, binary, *drains)
		if err != nil {
			log.Fatalf("%s: %v", binary, err)
		}
		fmt.Printf("| %s | %s |\n", binary, row)
	}
}

func measure(ctx context.Context, binary string, drains int) (string, error) {
	var size usage
	err := withCluster(ctx, binary, 256, 3, func(c *cluster) (err error) {
		time.Sleep(settleTime)
		size, err = usageOf(c.candidates[0].Process.Pid)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("256 shards on three hosts: %w", err)
	}
	var idle float64
	err = withCluster(ctx, binary, 256, 1, func(c *cluster) (err error) {
		time.Sleep(settleTime)
		idle, err = idleShare(c.candidates[0].Process.Pid)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("256 shards on one host: %w", err)
	}
	var gaps []time.Duration
	err = withCluster(ctx, binary, 64, 5, func(c *cluster) (err error) {
		gaps, err = drainGaps(c, drains)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("64 shards on five hosts: %w", err)
	}
	return fmt.Sprintf("%d | %d MB | %.1f %% | %d ms (%d..%d)", size.processes, size.pssKB/1024, 100*idle,
		gaps[drains/2].Milliseconds(), gaps[0].Milliseconds(), gaps[drains-1].Milliseconds()), nil
}

// idleShare returns the share of one core that a candidate and its guards use.
func idleShare(pid int) (float64, error) {
	before, err := usageOf(pid)
	if err != nil {
		return 0, err
	}
	start := time.Now()
	time.Sleep(idlePeriod)
	elapsed := time.Since(start)
	after, err := usageOf(pid)
	return float64(after.cpu-before.cpu) / float64(elapsed), err
}

// drainGaps drains one host after the other. It returns, sorted, the longest time of each drain
// from the end of a shard's worker to the start of the next.
func drainGaps(c *cluster, drains int) ([]time.Duration, error) {
	var gaps []time.Duration
	for round := range drains {
		host := round % c.hosts
		time.Sleep(settleTime)
		since := time.Now()
		if err := c.runAndAwaitSpread(host, "drain", c.hosts-1); err != nil {
			return nil, err
		}
		gaps = append(gaps, longestGap(c.events(), since))
		if err := c.runAndAwaitSpread(host, "undrain", c.hosts); err != nil {
			return nil, err
		}
	}
	slices.Sort(gaps)
	return gaps, nil
}

// longestGap returns the longest time after since for which any shard had no worker.
func longestGap(events []event, since time.Time) (longest time.Duration) {
	stopped := map[int]time.Time{}
	for _, e := range events {
		switch {
		case e.at.Before(since):
		case !e.starts:
			stopped[e.shard] = e.at
		case !stopped[e.shard].IsZero():
			longest = max(longest, e.at.Sub(stopped[e.shard]))
		}
	}
	return longest
}
