package testcluster_test

import (
	"testing"
	"time"

	"github.com/peerhq/peer/testcluster"
)

// killed is a scenario: three peers find each other, one is killed, and the other two take
// it out of rotation.
func killed(w *testcluster.World) {
	nodes := w.StartMany(3)
	w.Whole(nodes, 10*time.Second)
	nodes[2].Kill()
	w.AllSee(nodes[:2], nodes[2].Name, "failed", time.Second)
	w.Rotation(nodes[0], nodes[:2])
}

// The same scenario runs in virtual time, and with Loopback, Processes or Namespaces in
// real time.
func ExampleVirtual() {
	var t *testing.T // in a real test, use its t parameter
	testcluster.Virtual(t, killed)
}
