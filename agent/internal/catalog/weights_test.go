package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// pickByWeights returns the members of n picks among instances on a, b and so on with these weights.
func pickByWeights(t *testing.T, policy api.Policy, n int, weights ...int) (picks string) {
	t.Helper()
	w := newFakeCluster()
	for i, weight := range weights {
		w.set(cluster.Member{
			Name: string(rune('a' + i)), Instance: cluster.Instance(1 + i), State: cluster.Alive, Services: []cluster.Service{{Name: "web", Weight: weight}},
		})
	}
	w.publish()
	c := w.catalog()
	for range n {
		next, err := c.Next(api.NextQuery{Service: "web", Policy: policy})
		if err != nil {
			t.Fatal(err)
		}
		picks += next.Peers[0].Name
	}
	return picks
}

func TestWeightsCountUnlessRoundRobinIsNamed(t *testing.T) {
	for policy, want := range map[api.Policy]string{"": "60 60 3", api.PolicyRoundRobin: "41 41 41"} {
		picks := pickByWeights(t, policy, 123, 20, 20, 1)
		if got := fmt.Sprint(strings.Count(picks, "a"), strings.Count(picks, "b"), strings.Count(picks, "c")); got != want {
			t.Errorf("picks under the policy %q with the weights 20, 20 and 1 = %s, want %s", policy, got, want)
		}
	}
}

func TestEqualWeightsKeepTheOrderOfRoundRobin(t *testing.T) {
	want := pickByWeights(t, api.PolicyRoundRobin, 12, 1, 1, 1, 1, 1, 1)
	if got := pickByWeights(t, "", 12, 5, 5, 5, 5, 5, 5); got != want {
		t.Errorf("picks without a policy = %s, want %s", got, want)
	}
}
