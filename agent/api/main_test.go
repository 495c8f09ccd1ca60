package api_test

import (
	"testing"

	"github.com/peerhq/peer/testcluster/testenv"
)

func TestMain(m *testing.M) {
	testenv.UnsetUserEnv()
	m.Run()
}
