package config_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/internal/config"
)

// Each service has a misspelt key, and so lacks its port.
func TestOnlyTheFirstHundredErrorsAreReported(t *testing.T) {
	var found []*config.Mistake
	for i := range 20_000 {
		path := fmt.Sprintf("services[%d].port", i)
		found = append(found,
			&config.Mistake{At: config.Origin{Name: "peer.yaml", Line: i + 1, Column: 1}, SuggestedPath: path, Err: errors.New("unknown key")},
			&config.Mistake{Path: path, Err: errors.New("missing")})
	}
	lines := strings.Split(config.Origins{}.Locate(config.Join(found)).Error(), "\n")
	const want = "peer.yaml:101:1: 19900 more errors from here on are not shown"
	if last := lines[len(lines)-1]; len(lines) != 101 || last != want {
		t.Errorf("got %d lines that end with %q, want 101 that end with %q", len(lines), last, want)
	}
}
