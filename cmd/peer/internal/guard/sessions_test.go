//go:build unix

package guard

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// Each step is an event and the tree at that time, as "PID<PARENT/SESSION", with "z" after a zombie.
// The guard is process 1, the command is process 2 in session 0, and the killed orphan is process 5.
func TestChildSessionsEndWithTheCommandButDaemonsSurvive(t *testing.T) {
	for name, tt := range map[string]struct {
		steps []string
		want  []int // the processes of the last tree that end with the command
	}{
		"a daemon beside a job":          {[]string{"observe 2<1/0 4<1/4 5<2/5", "killed 4<1/4 5<1/5"}, []int{5}},
		"a job that was never observed":  {[]string{"killed 5<1/5 6<5/6"}, []int{5, 6}},
		"an unobserved double fork":      {[]string{"killed 6<1/5"}, nil},
		"a new session below a daemon":   {[]string{"observe 2<1/0 4<1/4", "killed 4<1/4 7<4/7"}, nil},
		"su has not reaped its shell":    {[]string{"observe 2<1/0 5<2/5z 6<1/5", "killed 6<1/5"}, []int{6}},
		"su has exited by itself":        {[]string{"observe 2<1/0 3<2/0 5<3/5 6<1/5", "observe 2<1/0 6<1/5", "killed 6<1/5"}, nil},
		"a trap starts a daemon":         {[]string{"signalled 2<1/0 5<2/5", "observe 2<1/0 6<1/5 7<1/7"}, []int{2, 6}},
		"a session below a job's orphan": {[]string{"signalled 7<6/7 6<1/5 2<1/0 5<2/5"}, []int{7, 6, 2, 5}},
		"su was interrupted":             {[]string{"observe 2<1/0 5<1/5z 6<1/5", "orphan 6<1/5"}, []int{6}},
		"a daemon's leader is killed":    {[]string{"observe 5<1/5 6<5/5", "observe 5<1/5z 6<1/5", "orphan 6<1/5"}, nil},
		"a cleanup restarts a service":   {[]string{"stop 2<1/0 4<1/4", "timeout 2<1/0 4<1/4 7<1/7 8<7/8"}, []int{2, 4}},
		"a cleanup runs under su":        {[]string{"stop 2<1/0", "observe 2<1/0 7<2/7", "timeout 2<1/0 7<2/7 8<1/7"}, []int{2, 7, 8}},
		"an old daemon starts a session": {[]string{"stop 2<1/0 4<1/4", "timeout 4<1/4 7<4/7"}, []int{4, 7}},
		"the command has its own":        {[]string{"observe 2<1/2 5<2/5", "killed 3<1/2 5<1/5"}, []int{3, 5}},
	} {
		s := sessions{guard: 1, command: 2, states: map[int]sessionState{}}
		events := map[string]func([]process){
			"observe":   s.observe,
			"signalled": s.commandSignalled,
			"stop":      func(tree []process) { s.termSent(tree, tree, pidRange{}) },
			"timeout":   s.cleanupTimedOut,
			"killed":    s.commandKilled,
			"orphan":    func(tree []process) { s.orphanKilled(tree, 5) },
		}
		var tree []process
		for _, step := range tt.steps {
			words := strings.Fields(step)
			tree = parseTree(t, words[1:])
			events[words[0]](tree)
		}
		var got []int
		for _, p := range tree {
			if s.endsWithCommand(p.session) {
				got = append(got, p.pid)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: PIDs that end with the command = %v, want %v", name, got, tt.want)
		}
	}
}

func parseTree(t *testing.T, words []string) (tree []process) {
	for _, word := range words {
		p := process{dying: strings.HasSuffix(word, "z")}
		if _, err := fmt.Sscanf(word, "%d<%d/%d", &p.pid, &p.parent, &p.session); err != nil {
			t.Fatal(err)
		}
		tree = append(tree, p)
	}
	return tree
}

// The search before TERM has found the task 40. The tree is the one just after TERM.
func TestPlannedStopEndsEverySessionThatBeganBeforeTERM(t *testing.T) {
	for name, tt := range map[string]struct {
		tree           string
		later          pidRange
		missed, spared []int
	}{
		"a task starts after the search":    {"40<2/40 50<2/50", pidRange{50, 50}, []int{50}, nil},
		"that task starts another":          {"50<1/50 60<50/60", pidRange{50, 60}, []int{50, 60}, nil},
		"that task has forked twice":        {"60<1/50", pidRange{50, 60}, []int{50}, nil},
		"a cleanup is starting a service":   {"2<1/0 40<2/40 51<2/51 52<40/52", pidRange{50, 60}, nil, []int{51, 52}},
		"the IDs wrap around before TERM":   {"99<2/99 10<2/10 11<2/11", pidRange{10, 20}, []int{10, 99}, []int{11}},
		"the IDs wrap around after TERM":    {"98<2/98 99<2/99 10<2/10", pidRange{98, 20}, []int{98}, []int{99, 10}},
		"the kernel skips the old task":     {"40<2/40 41<2/41", pidRange{39, 41}, nil, []int{41}},
		"the kernel does not report its ID": {"40<2/40 50<2/50", pidRange{}, nil, []int{50}},
		"the command has its own session":   {"2<1/2", pidRange{50, 60}, nil, nil},
	} {
		s := sessions{guard: 1, command: 2, states: map[int]sessionState{}}
		tree := parseTree(t, strings.Fields(tt.tree))
		missed := slices.Sorted(maps.Keys(s.termSent(tree, parseTree(t, []string{"40<2/40"}), tt.later)))
		var spared []int
		for _, p := range tree {
			if !s.endsWithCommand(p.session) {
				spared = append(spared, p.pid)
			}
		}
		if !slices.Equal(missed, tt.missed) || !slices.Equal(spared, tt.spared) {
			t.Errorf("%s: sessions that still need TERM = %v, spared PIDs = %v; want %v, %v", name, missed, spared, tt.missed, tt.spared)
		}
	}
}
