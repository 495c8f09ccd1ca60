package doctor

import (
	"errors"
	"strings"
	"testing"
)

func TestJoinErrorForHTTPPortNamesGossipPort(t *testing.T) {
	for addr, want := range map[string]bool{"a:7980": true, "[::1]:7980": true, "a:17980": false} {
		if got := FormatJoinError(addr, errors.New("connection refused")); strings.Contains(got, "7946") != want {
			t.Errorf("FormatJoinError(%q) = %q; want (text mentions gossip port 7946) = %v", addr, got, want)
		}
	}
}
