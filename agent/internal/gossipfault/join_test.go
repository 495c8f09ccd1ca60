package gossipfault

import (
	"errors"
	"strings"
	"testing"

	"github.com/peerhq/peer/cluster"
)

func TestJoinErrorForHTTPPortNamesGossipPort(t *testing.T) {
	for addr, want := range map[string]bool{"a:7980": true, "[::1]:7980": true, "a:17980": false} {
		if got := FormatJoinError(addr, errors.New("connection refused")); strings.Contains(got, "7946") != want {
			t.Errorf("FormatJoinError(%q) = %q; want (text mentions gossip port 7946) = %v", addr, got, want)
		}
	}
}

// Real join errors from package cluster implement the interfaces that this package expects.
func TestRealJoinErrorsAreFormattedAndClassified(t *testing.T) {
	start := func(label string) *cluster.Cluster {
		c, err := cluster.Start(cluster.Config{Name: label, Label: label, Bind: "127.0.0.1:0"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	a := start("a")
	b := start("b")
	for _, c := range []struct {
		addr, cause, brief string
		misfit             bool
	}{
		{"127.0.0.1:1", "connection refused: no agent listens there, or a firewall refuses", "connection refused", false},
		{b.Self().Addr.String(), `the cluster there has a label other than "a": set Config.Label (agent: Cluster) to the label that its members use`, `the cluster there has a label other than "a"`, true},
	} {
		err := a.Join(t.Context(), []string{c.addr})[0].Err
		if FormatJoinError(c.addr, err) != c.cause || FormatJoinErrorBrief(c.addr, err) != c.brief || IsGossipMismatch(err) != c.misfit {
			t.Errorf("%v: cause, brief, mismatch = %q, %q, %v; want %q, %q, %v", err, FormatJoinError(c.addr, err), FormatJoinErrorBrief(c.addr, err), IsGossipMismatch(err), c.cause, c.brief, c.misfit)
		}
	}
}
