package logs_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/logs"
)

func TestRingKeepsRecentLogLines(t *testing.T) {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "peer", Level: hclog.Info, Output: io.Discard})
	r := logs.New(time.Now, l.GetLevel)
	l.RegisterSink(r)
	l.Debug("not in force")
	l.Named("gossip").With("member", "a").Warn("gone", "err", errors.New("no route"), "n", 3)
	l.SetLevel(hclog.Debug)
	l.Debug("in force")
	lines, last := r.After(0)
	if len(lines) != 2 || last != 2 {
		t.Fatalf("After(0) = %+v, %d; want 2 lines and the last sequence number 2", lines, last)
	}
	got := lines[0].Text
	want := `gone: member=a err="no route" n=3`
	if got != want || lines[0].Logger != "peer.gossip" || lines[0].Level != "warn" {
		t.Errorf(`first log line = %+v, want %s from the logger "peer.gossip" at level warn`, lines[0], want)
	}
	if got, _ := r.After(1); len(got) != 1 || got[0].Text != "in force" {
		t.Errorf("After(1) = %+v, want only the second line", got)
	}
	if got, _ := r.After(2); got != nil {
		t.Errorf("After(2) = %+v, want nil", got)
	}
	if got, _ := r.After(99); len(got) != 2 {
		t.Errorf("After(99) = %+v, want both lines for a position from before a restart", got)
	}
	for i := range 5000 {
		l.Info(strings.Repeat("x", 3000), "i", i)
	}
	lines, last = r.After(0)
	if len(lines) > 1000 || len(lines) < 900 || last != 5002 || lines[len(lines)-1].Seq != last || len(lines[0].Text) > 2010 {
		t.Errorf("after logging 5002 lines, After(0) returned %d lines and the last sequence number %d; want 900 to 1000 truncated lines, ending with line 5002", len(lines), last)
	}
}

func TestWaitBlocksUntilALineIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := logs.New(time.Now, func() hclog.Level { return hclog.Info })
		said := make(chan string, 1)
		go func() { said <- fmt.Sprint(r.Wait(t.Context(), 0)) }()
		synctest.Wait()
		if len(said) > 0 {
			t.Fatal("Wait returned before a line was logged")
		}
		r.Accept("peer", hclog.Info, "x")
		if got := <-said; got != "<nil>" {
			t.Errorf("Wait after a line was logged = %s, want nil", got)
		}
	})
}

func TestLogFloodDoesNotEvictUnrelatedLines(t *testing.T) {
	r := logs.New(time.Now, func() hclog.Level { return hclog.Debug })
	r.Accept("gossip", hclog.Info, "member failed")
	r.Accept("http", hclog.Warn, "limit reached")
	for range 2000 {
		r.Accept("http", hclog.Debug, "http request")
		r.Accept("checks", hclog.Info, "health check result")
	}
	lines, last := r.After(0)
	if lines[0].Text != "member failed" || lines[1].Text != "limit reached" {
		t.Errorf("the oldest lines are %+v, want the two from before the flood", lines[:2])
	}
	if newest, _ := r.After(last - 800); len(newest) != 800 {
		t.Errorf("%d of the newest 800 lines are kept, want all", len(newest))
	}
}
