package sameredis

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/lockclient"
)

func TestVoteThatHasNotStartedRefusesLocksUnlessAnAgreementIsStored(t *testing.T) {
	const keyspace = "db:6379/0/peer:"
	for name, tt := range map[string]struct {
		agreedOn string
		hasSeeds bool
		want     error
	}{
		"a new host":                    {hasSeeds: true, want: lockclient.ErrUncompared},
		"the first host of a cluster":   {},
		"an agreement on this Redis":    {agreedOn: keyspace, hasSeeds: true},
		"an agreement on another Redis": {agreedOn: "db:6379/1/peer:", want: lockclient.ErrUncompared},
	} {
		file := sidefile.Config{Dir: t.TempDir(), Logger: hclog.NewNullLogger()}
		if tt.agreedOn != "" {
			Open(Config{File: file, Keyspace: tt.agreedOn, HasSeeds: true}).agreement.record(true)
		}
		vote := Open(Config{File: file, Keyspace: keyspace, HasSeeds: tt.hasSeeds, Restarted: tt.agreedOn != ""})
		if got := vote.Refusal(); !errors.Is(got, tt.want) {
			t.Errorf("%s: Refusal() = %v, want %v", name, got, tt.want)
		}
	}
}

func TestVerdictCountsTheJurors(t *testing.T) {
	states := map[string]lockComparison{
		"shares":     {shares: true, resolved: true},
		"down":       {shares: true, resolved: true}, // it shared the locks, and is no juror now
		"differs":    {mismatches: 2},
		"mismatched": {mismatches: 1, firstAsked: time.Now()},
		"no-redis":   {abstains: true, resolved: true},
		"unasked":    {},
		"silent":     {firstAsked: time.Now().Add(-votePatience)},
	}
	for _, tt := range []struct {
		others   string
		refusal  string
		isAgreed bool
		warnings int
	}{
		{others: "", isAgreed: true},
		{others: "shares", isAgreed: true},
		{others: "differs", refusal: "1 of the 2", warnings: 1},
		{others: "shares differs", isAgreed: true, warnings: 1},
		{others: "differs differs", refusal: "2 of the 3", warnings: 2},
		{others: "shares differs differs", refusal: "2 of the 4", warnings: 2},
		{others: "no-redis", isAgreed: true},
		{others: "no-redis differs", refusal: "1 of the 2", warnings: 1},
		{others: "down differs", isAgreed: true, warnings: 1},
		{others: "unasked"},
		{others: "mismatched"},
		{others: "unasked differs", warnings: 1},
		{others: "shares unasked", isAgreed: true},
		{others: "shares unasked unasked"},
		{others: "silent", isAgreed: true},
		{others: strings.Repeat("differs ", 6), refusal: "6 of the 7", warnings: maxSplitWarnings},
	} {
		jury := []cluster.Member{{Name: "self", Self: true}}
		comparisons := lockComparisons{}
		for i, state := range strings.Fields(tt.others) {
			name := fmt.Sprint("member-", i)
			comparisons[name] = new(states[state])
			if state != "down" {
				jury = append(jury, cluster.Member{Name: name})
			}
		}
		got := comparisons.verdict(jury)
		isRefusalRight := (got.refusal != nil) == (tt.refusal != "") && strings.Contains(fmt.Sprint(got.refusal), tt.refusal)
		if !isRefusalRight || got.isAgreed != tt.isAgreed || len(got.warnings) != tt.warnings {
			t.Errorf("with the other members %q: refusal = %v, agreed = %v, %d warnings; want %q, %v, %d",
				tt.others, got.refusal, got.isAgreed, len(got.warnings), tt.refusal, tt.isAgreed, tt.warnings)
		}
	}
}
