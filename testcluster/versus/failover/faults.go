//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// In the table of faults, each of three hosts runs a server and a candidate. The fault hits the host
// that has both the leader's command and the primary or the Raft leader. The products run at the same
// time on separate sites.
const (
	ttl           = 15 * time.Second
	renewInterval = ttl / 3
	// requestTimeout limits each request for a free lock. They overlap, so one that hangs delays no other.
	requestTimeout = time.Second
	// maxOverlap ends a trial in which the old command keeps running beside the new one.
	maxOverlap = time.Minute
	// worker appends the time to a file for as long as it runs.
	worker = `sh -c 'while date +%s.%N >>beats; do sleep 0.1; done'`
)

// A product starts its servers.
type product struct {
	name  string
	start func(*site) setUp
}

type setUp struct {
	victim    int    // the host to fail
	candidate string // a script
	client    pair   // does not depend on the victim
}

var products = []product{
	{"`peer elect`", peerElect(false)},
	{"`peer elect` with `allow_two_holders`", peerElect(true)},
	{"etcd's `concurrency.Mutex`", func(s *site) setUp {
		leader := s.startEtcd()
		return setUp{leader, supervised("/proc/1/exe -lead " + worker), s.etcdPair((leader + 1) % hostCount)}
	}},
}

// supervised restarts a candidate that exits after an error.
func supervised(command string) string { return "while :; do " + command + "; sleep 1; done" }

func peerElect(allowTwoHolders bool) func(*site) setUp {
	return func(s *site) setUp {
		s.startReplicated(redisPort, "")
		url := s.startSentinels()
		candidate := fmt.Sprintf("PEER_REDIS_ALLOW_TWO_HOLDERS=%v exec peer elect --redis %s --restart job -- %s", allowTwoHolders, url, worker)
		return setUp{0, candidate, s.peerPair(url, allowTwoHolders)}
	}
}

// An outcome has the times of one trial, in seconds.
type outcome struct {
	takeover float64 // from the fault until the next command starts
	overlap  float64 // both commands run
	pause    float64 // neither runs
	freeLock float64 // from the fault until a lock that nobody holds is granted
}

func compareFaults(rounds int) error {
	fmt.Println("| fault | | next leader starts, s | overlap, s | pause, s | a free lock is granted, s |\n|---|---|---|---|---|---|")
	for _, fault := range []string{"cut cable", "power loss"} {
		rows := make([]string, len(products))
		errs := make([]error, len(products))
		var wg sync.WaitGroup
		for i, p := range products {
			wg.Go(func() { rows[i], errs[i] = faultRow(p, fault, rounds) })
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		fmt.Println(strings.Join(rows, "\n"))
	}
	return nil
}

// faultRow runs all rounds at once, because they mostly sleep. They spread the fault evenly between two
// renewals.
func faultRow(p product, fault string, rounds int) (string, error) {
	takeovers := make([]float64, rounds)
	overlaps := make([]float64, rounds)
	pauses := make([]float64, rounds)
	freeLocks := make([]float64, rounds)
	errs := make([]error, rounds)
	var wg sync.WaitGroup
	for i := range rounds {
		wg.Go(func() {
			phase := renewInterval * time.Duration(2*i+1) / time.Duration(2*rounds)
			s := newSite()
			o := s.measureFault(p, fault, renewInterval+phase)
			takeovers[i] = o.takeover
			overlaps[i] = o.overlap
			pauses[i] = o.pause
			freeLocks[i] = o.freeLock
			errs[i] = s.close()
		})
	}
	wg.Wait()
	row := fmt.Sprintf("| %s | %s | %s | %s | %s | %s |", fault, p.name,
		cell("%.1f", takeovers), cell("%.1f", overlaps), cell("%.1f", pauses), cell("%.1f", freeLocks))
	return row, errors.Join(errs...)
}

// measureFault causes the fault when the first candidate has led for leadTime.
func (s *site) measureFault(p product, fault string, leadTime time.Duration) outcome {
	up := p.start(s)
	victim := up.victim
	others := []int{(victim + 1) % hostCount, (victim + 2) % hostCount}
	s.start(victim, up.candidate)
	s.await("the first leader", func() bool { return s.beats(victim) != nil })
	for _, host := range others {
		s.start(host, up.candidate)
	}
	s.do(func() error { return up.client(context.Background(), "before") })
	time.Sleep(leadTime)
	s.cutCable(victim)
	began := unixSeconds()
	if fault == "power loss" {
		s.kill(victim)
	}

	granted := s.awaitFreeLock(up.client)
	var next []float64
	s.await("the next leader", func() bool {
		next = append(s.beats(others[0]), s.beats(others[1])...)
		return next != nil
	})
	var oldEnd float64
	s.await("the end of the old command", func() bool {
		old := s.beats(victim)
		oldEnd = old[len(old)-1]
		stopped := unixSeconds()-oldEnd > 2
		return stopped || oldEnd-next[0] >= maxOverlap.Seconds()
	})
	if s.err != nil {
		return outcome{}
	}
	return outcome{
		takeover: next[0] - began,
		overlap:  min(max(oldEnd-next[0], 0), maxOverlap.Seconds()),
		pause:    max(next[0]-oldEnd, 0),
		freeLock: granted - began,
	}
}

// awaitFreeLock returns the time at which client first gets a lock.
func (s *site) awaitFreeLock(client pair) (granted float64) {
	var requests sync.WaitGroup
	defer requests.Wait()
	first := make(chan float64, 1)
	count := 0
	s.await("a free lock", func() bool {
		count++
		key := fmt.Sprint("free", count)
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
			defer cancel()
			if client(ctx, key) == nil {
				select {
				case first <- unixSeconds():
				default:
				}
			}
		})
		select {
		case granted = <-first:
			return true
		default:
			return false
		}
	})
	return granted
}

// beats returns the times at which a host's command has run.
func (s *site) beats(host int) (times []float64) {
	text, _ := os.ReadFile(filepath.Join(s.dir, s.name(host), "beats")) // missing until the command starts
	for line := range strings.FieldsSeq(string(text)) {
		if at, err := strconv.ParseFloat(line, 64); err == nil {
			times = append(times, at)
		}
	}
	return times
}

func unixSeconds() float64 { return float64(time.Now().UnixMilli()) / 1000 }
