package lockclient_test

import (
	"testing"

	"github.com/peerhq/peer/testcluster/testenv"
)

func TestMain(m *testing.M) {
	testenv.DefaultParallel(12, 8)
	m.Run()
}
