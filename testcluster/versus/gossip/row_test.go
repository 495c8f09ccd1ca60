//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"
)

func ms(values ...float64) figures {
	var f figures
	for _, v := range values {
		s := sample{Value: v}
		if v < 0 {
			s = sample{Value: -v, Never: true}
		}
		f = append(f, s)
	}
	return f
}

// In these cases, a figure of -n stands for a trial that timed out after n milliseconds.
func TestTableCellShowsTheMedianAndRange(t *testing.T) {
	for _, c := range []struct {
		f    figures
		u    unit
		want string
	}{
		{nil, millis, "–"},
		{ms(8.04), millis, "8.0 ms (n=1)"},
		{ms(30, 8, 20), millis, "20 ms (8.0..30 ms, n=3)"},
		{ms(30, 1200), millis, "615 ms (30 ms..1.2 s, n=2)"},
		{ms(52700), millis, "52.7 s (n=1)"},
		{ms(-60000, -60000), millis, "never in 60 s (n=2)"},
		{ms(300, -60000, -60000), millis, "never (300 ms..never in 60 s, 2 of 3)"},
		{ms(300, 400, -60000), millis, "400 ms (300 ms..never in 60 s, 1 of 3)"},
		{ms(15.55), megabytes, "15.6 MB (n=1)"},
		{ms(3.339, 3.5), perSecond, "3.42 ms/s (3.34..3.50 ms/s, n=2)"},
		{ms(1021), bytesPer, "1021 B/s (n=1)"},
	} {
		if got := c.f.cell(c.u); got != c.want {
			t.Errorf("table cell for %v = %q, want %q", c.f, got, c.want)
		}
	}
}

func TestRatioIsSerfResultDividedByPeerResult(t *testing.T) {
	for _, c := range []struct {
		ours, serf figures
		want       string
	}{
		{ms(20), ms(5800), "290 ×"},
		{ms(8), ms(4), "0.5 ×"},
		{ms(8), ms(-60000), "–"},
		{ms(8), nil, "–"},
	} {
		if got := ratio(c.ours, c.serf); got != c.want {
			t.Errorf("ratio of serf's %v to our %v = %q, want %q", c.serf, c.ours, got, c.want)
		}
	}
}

// Each row is measured by exactly one scenario, and no scenario names an unknown row.
func TestEachTableRowIsMeasuredByExactlyOneScenario(t *testing.T) {
	var yielded []string
	for _, s := range scenarios {
		yielded = append(yielded, s.rows...)
		if s.name != "nothing" && (s.perRun < 1 || s.limit <= 0 || s.run == nil) {
			t.Errorf("scenario %s lacks perRun, limit or run: %+v", s.name, s)
		}
	}
	var ids []string
	for _, r := range rows {
		ids = append(ids, r.id)
	}
	slices.Sort(yielded)
	slices.Sort(ids)
	if !slices.Equal(ids, yielded) {
		t.Errorf("the table has the rows %v, but the scenarios measure %v", ids, yielded)
	}
}

func TestParseAcceptsOnlyValidFlags(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"", ""},
		{"-rows kill,cable -n 3", ""},
		{"-rows kil", `no row "kil"`},
		{"-products consul", `no product "consul"`},
		{"-n 0", "-n and -slow"},
		{"-at HEAD -peer ./peer", "exclude each other"},
		{"-mass 50,200 -slow 1 -dials 0", ""},
		{"-mass 51", "not an even number"},
		{"-mass 50 -rows kill", "-mass excludes"},
		{"-mass 50 -dials -1s", "-dials must"},
		{"kill", `unknown argument "kill"`},
	} {
		_, err := parse(strings.Fields(c.args))
		if got := errorText(err); got != c.want && (c.want == "" || !strings.Contains(got, c.want)) {
			t.Errorf("parse(%q) returned the error %q, want %q", c.args, got, c.want)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
