package dns

import (
	"slices"
	"testing"
)

func TestWeightsAreSmallAndKeepTheirProportions(t *testing.T) {
	for _, c := range []struct{ instances, want []int }{
		{nil, nil},
		{[]int{1, 1, 1}, []int{256, 256, 256}},
		{[]int{1000, 1000}, []int{256, 256}},
		{[]int{0, 3}, []int{256, 768}},
		{[]int{200, 300}, []int{512, 768}},
		{[]int{1, 255}, []int{256, 65280}},
		{[]int{1, 256}, []int{255, 65280}},
		{[]int{1, 500, 1000}, []int{65, 32500, 65000}},
		{[]int{1, 1 << 20}, []int{1, 65535}},
	} {
		var live []Target
		for _, weight := range c.instances {
			live = append(live, Target{Weight: weight})
		}
		var got []int
		scale := newWeightScale(live)
		for _, target := range live {
			got = append(got, int(scale.weight(target)))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("weights for %v: got %v, want %v", c.instances, got, c.want)
		}
	}
}
