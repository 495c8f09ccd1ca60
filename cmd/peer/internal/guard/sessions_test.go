//go:build unix

package guard

import (
	"fmt"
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
			"stop":      s.stopBegan,
			"timeout":   s.cleanupTimedOut,
			"killed":    s.commandKilled,
			"orphan":    func(tree []process) { s.orphanKilled(tree, 5) },
		}
		var tree []process
		for _, step := range tt.steps {
			words := strings.Fields(step)
			tree = nil
			for _, word := range words[1:] {
				p := process{dying: strings.HasSuffix(word, "z")}
				if _, err := fmt.Sscanf(word, "%d<%d/%d", &p.pid, &p.parent, &p.session); err != nil {
					t.Fatal(err)
				}
				tree = append(tree, p)
			}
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
