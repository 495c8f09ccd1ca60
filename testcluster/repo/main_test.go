package repo_test

import (
	"log"
	"os"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	if err := os.Chdir(testenv.ModuleRoot()); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
