package shard_test

import (
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.UnsetUserEnv()
	m.Run()
}
