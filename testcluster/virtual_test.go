package testcluster_test

import (
	"testing"

	"github.com/peerhq/peer/testcluster"
)

// TestExampleVirtualScenarioPasses runs the scenario of ExampleVirtual, which go test only compiles.
func TestExampleVirtualScenarioPasses(t *testing.T) { testcluster.Virtual(t, killed) }
