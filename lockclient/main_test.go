package lockclient_test

import (
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.DefaultParallel(12, 8)
	m.Run()
}
