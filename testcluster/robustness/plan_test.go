package robustness

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
)

// planOfSeed gives every even seed one Redis.
func planOfSeed(seed uint64, lasts time.Duration) Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	if seed%2 == 0 {
		return RandomLonePlan(r, lasts)
	}
	return RandomPlan(r, lasts)
}

func TestRandomPlansCanBeWrittenDownAndUseEveryKind(t *testing.T) {
	const lasts = 150 * time.Second
	kinds := map[Kind]bool{}
	syncs := map[bool]bool{}
	mostAtOnce := 0
	for seed := range uint64(50) {
		plan := planOfSeed(seed, lasts)
		if parsed, err := ParsePlan(plan.String()); err != nil || !reflect.DeepEqual(parsed, plan) {
			t.Fatalf("ParsePlan(%q) = %v, %v; want the same plan", plan, parsed, err)
		}
		syncs[plan.DiskSync] = true
		for _, f := range plan.Faults {
			kinds[f.Kind] = true
			mostAtOnce = max(mostAtOnce, len(activeDuring(plan.Faults, f.At, f.At)))
			if f.end() > lasts {
				t.Errorf("seed %d: the fault %v outlasts the plan", seed, f)
			}
		}
	}
	if len(kinds) != len(choices) || len(syncs) != 2 || mostAtOnce != 3 {
		t.Errorf("the plans have %d kinds of fault, %d of sync and up to %d faults at once; want %d, 2 and 3", len(kinds), len(syncs), mostAtOnce, len(choices))
	}
}

func TestParsePlanRejectsTypos(t *testing.T) {
	for _, text := range []string{"disksync", "1,2,cut,a", "1,2,chop,a,all", "1,2,cut,d,all", "soon,2,cut,a,all"} {
		if _, err := ParsePlan(text); err == nil {
			t.Errorf("ParsePlan(%q) succeeded, want an error", text)
		}
	}
}
