//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// In the table of reboots, the host with the leader's command and the primary or the Raft leader shuts down in
// order. Its candidate stops first, then its servers, and then its network.

// rebootWatch is how long a trial watches the locks. It exceeds the pause that follows a failover.
const rebootWatch = 30 * time.Second

// A rebootProduct starts its servers. Its candidate must exit after SIGTERM.
type rebootProduct struct {
	name  string
	start func(*site) (up setUp, beforeStop string)
}

var rebootProducts = []rebootProduct{
	{"`peer elect` with a switch", func(s *site) (setUp, string) {
		up := peerElect(false)(s)
		return up, fmt.Sprintf("PEER_REDIS_URL=%s peer redis switch --wait 20s", s.sentinelURL())
	}},
	{"the same without the switch", func(s *site) (setUp, string) { return peerElect(false)(s), "true" }},
	{"etcd's `concurrency.Mutex`", func(s *site) (setUp, string) {
		leader := s.startEtcd()
		return setUp{leader, "exec /proc/1/exe -lead " + worker, s.etcdPair((leader + 1) % hostCount)}, "true"
	}},
}

func compareReboots(rounds int) error {
	fmt.Println("| planned reboot | no leader, s | longest time between two free locks, s |\n|---|---|---|")
	for _, p := range rebootProducts {
		pauses := make([]float64, rounds)
		gaps := make([]float64, rounds)
		errs := make([]error, rounds)
		var wg sync.WaitGroup
		for i := range rounds {
			wg.Go(func() {
				s := newSite()
				pauses[i], gaps[i] = s.measureReboot(p)
				errs[i] = s.close()
			})
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		fmt.Printf("| %s | %s | %s |\n", p.name, cell("%.1f", pauses), cell("%.1f", gaps))
	}
	return nil
}

// measureReboot returns the longest times without a leader and without a free lock, in seconds.
func (s *site) measureReboot(p rebootProduct) (pause, gap float64) {
	up, beforeStop := p.start(s)
	victim := up.victim
	others := []int{(victim + 1) % hostCount, (victim + 2) % hostCount}
	s.start(victim, "echo $$ >candidate.pid; "+up.candidate)
	s.await("the first leader", func() bool { return s.beats(victim) != nil })
	for _, host := range others {
		s.start(host, up.candidate)
	}
	s.do(func() error { return up.client(context.Background(), "before") })
	time.Sleep(renewInterval)

	s.start(victim, fmt.Sprintf(`sleep 1; pid=$(cat candidate.pid); kill $pid; while kill -0 $pid; do sleep 0.02; done
		%s
		servers="--ns $$ --nslist net --full ^[^[:space:]]*(redis-server|server)[[:space:]]"
		set -f; pkill $servers; while pgrep $servers; do sleep 0.02; done; ip link set eth0 down; touch off`, beforeStop))
	grants := takeFreeLocks(up.client)
	end := unixSeconds()
	s.run(fmt.Sprintf("test -e %s/%s/off", s.dir, s.name(victim)))
	beats := slices.Concat(s.beats(victim), s.beats(others[0]), s.beats(others[1]))
	return longestGap(append(beats, end)), longestGap(append(grants, end))
}

// takeFreeLocks asks for a new lock every 200 ms during rebootWatch, and returns the times of the grants.
func takeFreeLocks(client pair) (grants []float64) {
	var mu sync.Mutex
	var requests sync.WaitGroup
	for end := time.Now().Add(rebootWatch); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
			defer cancel()
			if client(ctx, fmt.Sprint("free", time.Now().UnixNano())) == nil {
				mu.Lock()
				defer mu.Unlock()
				grants = append(grants, unixSeconds())
			}
		})
	}
	requests.Wait()
	return grants
}

func longestGap(times []float64) (gap float64) {
	slices.Sort(times)
	for i := 1; i < len(times); i++ {
		gap = max(gap, times[i]-times[i-1])
	}
	return gap
}
