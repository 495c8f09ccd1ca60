//go:build linux

package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// idle watches a cluster of ten in which nothing happens, and reads nothing of
// it meanwhile.
func idle(l *lab) error {
	agents, err := l.whole(10, false)
	if err != nil {
		return err
	}
	// The repeated exchanges that follow a start are over by then.
	if err := l.wait(15 * time.Second); err != nil {
		return err
	}
	for _, a := range agents {
		a.viewer.close()
	}
	if err := l.wait(time.Second); err != nil {
		return err
	}
	before, err := usageOf(agents)
	if err != nil {
		return err
	}
	if err := l.wait(l.job.Idle); err != nil {
		return err
	}
	after, err := usageOf(agents)
	if err != nil {
		return err
	}
	passed := after.at.Sub(before.at).Seconds()
	n := float64(len(agents))
	l.report(sample{Row: "rss", Value: after.rss / n / (1 << 20)})
	l.report(sample{Row: "cpu", Value: (after.cpu - before.cpu).Seconds() * 1000 / passed / n})
	l.report(sample{Row: "bytes", Value: (after.bytes - before.bytes) / passed / n})
	l.note("%.1f packets/s a node", (after.packets-before.packets)/passed/n)
	return nil
}

// usage is what agents have used so far, together.
type usage struct {
	at             time.Time
	cpu            time.Duration
	rss            float64 // bytes
	bytes, packets float64 // sent over the loopback interface
}

func usageOf(agents []*agent) (usage, error) {
	u := usage{at: time.Now()}
	for _, a := range agents {
		cpu, err := a.cpu()
		if err != nil {
			return u, err
		}
		rss, err := a.rss()
		if err != nil {
			return u, err
		}
		u.cpu += cpu
		u.rss += float64(rss)
	}
	var err error
	u.bytes, u.packets, err = sent("lo")
	return u, err
}

// sent returns what an interface has sent, headers included.
func sent(link string) (bytes, packets float64, err error) {
	b, err := os.ReadFile("/proc/net/dev")
	if err != nil {
		return 0, 0, fmt.Errorf("read traffic: %w", err)
	}
	for line := range strings.Lines(string(b)) {
		name, rest, _ := strings.Cut(line, ":")
		if f := strings.Fields(rest); strings.TrimSpace(name) == link && len(f) >= 10 {
			if bytes, err = strconv.ParseFloat(f[8], 64); err != nil {
				return 0, 0, fmt.Errorf("read traffic: %w", err)
			}
			packets, err = strconv.ParseFloat(f[9], 64)
			return bytes, packets, err
		}
	}
	return 0, 0, fmt.Errorf("read traffic: no interface %s", link)
}
