package webapps

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// An entry is a line in the log of a job or a leader. Its number is a period or a fencing token.
type entry struct {
	number int64
	pid    int
}

func (s *site) entries(svc service, kind string) []entry {
	text, _ := os.ReadFile(filepath.Join(s.data, svc.name+"-"+kind+".log")) // missing before the first entry
	var entries []entry
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") {
			break
		}
		var e entry
		_, err := fmt.Sscan(line, &e.number, &e.pid)
		must(s.TB, err)
		entries = append(entries, e)
	}
	return entries
}

// awaitLeader returns the next entry that a leader of svc writes.
func (s *site) awaitLeader(svc service) entry {
	before := len(s.entries(svc, "leader"))
	s.await(svc.name+" has a leader", func() error {
		if len(s.entries(svc, "leader")) == before {
			return errors.New("its log does not grow")
		}
		return nil
	})
	return s.entries(svc, "leader")[before]
}

// checkLeaders fails if a leader has written anything after its successor started.
func (s *site) checkLeaders(svc service) {
	terms := slices.Compact(s.entries(svc, "leader"))
	for i := 1; i < len(terms); i++ {
		if terms[i].number <= terms[i-1].number {
			s.Errorf("%s had two leaders: %+v wrote after %+v", svc.name, terms[i], terms[i-1])
			return
		}
	}
	s.Logf("%s: %d successive leaders", svc.name, len(terms))
}

// checkJob fails if a period ran twice, or if one of the required periods did not run.
func (s *site) checkJob(svc service, required []int64) {
	runs := map[int64]int{}
	for _, e := range s.entries(svc, "job") {
		runs[e.number]++
		if runs[e.number] == 2 {
			s.Errorf("%s ran period %d twice", svc.name, e.number)
		}
	}
	for _, period := range required {
		if runs[period] == 0 {
			s.Errorf("%s skipped period %d", svc.name, period)
		}
	}
	s.Logf("%s: the job ran in %d periods", svc.name, len(runs))
}

// checkCounter fails if an increment was lost. A failed request may or may not have counted.
func (s *site) checkCounter(requests []*request) {
	var values []string
	sent := 0
	for _, r := range requests {
		if r.path != counterPath {
			continue
		}
		sent++
		if r.err == nil {
			values = append(values, r.body)
		}
	}
	confirmed := len(values)
	slices.Sort(values)
	distinct := len(slices.Compact(values))
	text, err := os.ReadFile(filepath.Join(s.data, "counter-1"))
	must(s.TB, err)
	final, err := strconv.Atoi(string(text))
	must(s.TB, err)
	s.Logf("increments: %d sent, %d confirmed, %d distinct results; the counter is %d", sent, confirmed, distinct, final)
	if distinct != confirmed || final < confirmed || final > sent {
		s.Error("the counter does not match the increments")
	}
}
