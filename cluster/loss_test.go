package cluster

import (
	"testing"
	"time"

	"github.com/peerhq/peer/cluster/internal/watch"
)

func TestLossMeterWarnsAfterTwoLossyMinutes(t *testing.T) {
	const beatsPerMinute = 75
	type loses func(beat int) bool
	every := func(n int) loses { return func(beat int) bool { return beat%n == 0 } }
	between := func(from, to int) loses { return func(beat int) bool { return from < beat && beat <= to } }
	both := func(a, b loses) loses { return func(beat int) bool { return a(beat) && b(beat) } }
	none := between(0, 0)
	always := every(1)
	for _, tt := range []struct {
		name  string
		links []loses
		want  [5]int // the percentage in the warning after each minute
	}{
		{"a fifth on all links", []loses{every(5), every(5)}, [5]int{0, 20, 20, 20, 20}},
		{"for two minutes", []loses{both(every(5), between(0, 150)), both(every(5), between(0, 150))}, [5]int{0, 20, 20, 0, 0}},
		{"for one minute", []loses{both(every(5), between(0, 75)), both(every(5), between(0, 75))}, [5]int{}},
		{"2% each way", []loses{every(25), every(25), every(25)}, [5]int{}},
		{"one good link", []loses{every(2), every(2), none}, [5]int{}},
		{"a single link", []loses{every(2)}, [5]int{}},
		{"blocked UDP", []loses{always, always}, [5]int{}},
		{"UDP blocked for parts of two minutes", []loses{between(40, 110), between(40, 110)}, [5]int{}},
		{"a blocked link beside two lossy ones", []loses{always, every(5), every(5)}, [5]int{0, 20, 20, 20, 20}},
	} {
		var m lossMeter
		var got [5]int
		raised := 0
		links := make([]watch.Link, len(tt.links))
		for i := range links {
			links[i].Peer = uint64(i)
		}
		m.update(0, links)
		for beat := 1; beat <= len(got)*beatsPerMinute; beat++ {
			for i, lost := range tt.links {
				links[i].Sent++
				if !lost(beat) {
					links[i].Echoed++
				}
			}
			if m.update(time.Duration(beat)*time.Minute/beatsPerMinute, links) {
				raised++
			}
			got[(beat-1)/beatsPerMinute] = m.percent
		}
		if got != tt.want || raised != min(tt.want[1], 1) {
			t.Errorf("%s: the warning names %v and was raised %d times, want %v", tt.name, got, raised, tt.want)
		}
	}
}
