package selector

import (
	"fmt"
	"maps"
	"testing"
)

func threePeers() *Selector[string] {
	s := New(Config[string]{ID: func(id string) string { return id }, Seed: "client"})
	s.Set([]string{"a", "b", "c"})
	return s
}

func countPick(t *testing.T, s *Selector[string], counts map[string]int, exclude ...string) {
	t.Helper()
	turn, err := s.Take(Want{Exclude: exclude})
	if err != nil {
		t.Fatal(err)
	}
	turn.Cancel()
	counts[turn.Peer]++
}

func TestAlternatingCallersWithDifferentExclusionsEachRotateEvenly(t *testing.T) {
	s := threePeers()
	plain, withoutA, withoutB := map[string]int{}, map[string]int{}, map[string]int{}
	for range 30 {
		countPick(t, s, plain)
		countPick(t, s, withoutA, "a")
		countPick(t, s, withoutB, "b")
	}
	for name, tt := range map[string]struct{ got, want map[string]int }{
		"plain picks":     {plain, map[string]int{"a": 10, "b": 10, "c": 10}},
		"picks without a": {withoutA, map[string]int{"b": 15, "c": 15}},
		"picks without b": {withoutB, map[string]int{"a": 15, "c": 15}},
	} {
		if !maps.Equal(tt.got, tt.want) {
			t.Errorf("the %s = %v, want %v", name, tt.got, tt.want)
		}
	}
}

func TestManyDifferentExclusionsPinNoCaller(t *testing.T) {
	s := threePeers()
	plain, steady, once := map[string]int{}, map[string]int{}, map[string]int{}
	for i := range 600 {
		countPick(t, s, plain)
		countPick(t, s, steady, "a")
		for j := range 100 {
			countPick(t, s, once, "c", fmt.Sprint(i, "/", j))
		}
	}
	if want := map[string]int{"a": 200, "b": 200, "c": 200}; !maps.Equal(plain, want) {
		t.Errorf("the plain picks = %v, want %v", plain, want)
	}
	if min(steady["b"], steady["c"]) < 250 || min(once["a"], once["b"]) < 28_000 {
		t.Errorf("a steady exclusion gives %v, and changing ones %v; want about half for each allowed peer", steady, once)
	}
}
