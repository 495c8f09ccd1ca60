package redisadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSwitchTransfersTheTermLast(t *testing.T) {
	export := logAt("0s", "export peer:term")
	untransferred := switched("0s", "0s")
	switched := slices.Concat(export, untransferred)
	importedAt := func(at string) []string { return append(slices.Clone(switched), at+" import 3 new 0 60000") }
	for name, tt := range map[string]struct {
		cluster     *fakeCluster
		interruptAt time.Duration
		want        []string
		wantWarning string
	}{
		"the clocks agree":       {cluster: &fakeCluster{}, want: importedAt("0s")},
		"the successor is ahead": {cluster: &fakeCluster{lead: 10 * time.Millisecond}, want: importedAt("2s")},
		"it is far ahead":        {cluster: &fakeCluster{lead: time.Second}, want: switched, wantWarning: "may be 1s ahead"},
		"Ctrl-C during the wait": {cluster: &fakeCluster{lead: 10 * time.Millisecond}, interruptAt: time.Second, want: switched, wantWarning: "interrupted"},
		"a write was lost":       {cluster: &fakeCluster{lateBytes: 31}, want: switched},
		"the switch is aborted": {
			cluster: &fakeCluster{catchUp: time.Hour}, want: slices.Concat(export, pauseAt("0s"), resumeAt("3.1s")),
		},
		"the user may not run scripts": {cluster: &fakeCluster{deniesScripts: true}, want: untransferred, wantWarning: "NOPERM"},
		"a killed switch is completed": {cluster: killed(&fakeCluster{}), want: demoteAt("0s"), wantWarning: "interrupted"},
		"Sentinel has completed it":    {cluster: killed(&fakeCluster{demoted: true}), want: demoteAt("0s")[4:]},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := tt.cluster
				admin := c.start()
				admin.want.servers = 3
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				if tt.interruptAt > 0 {
					time.AfterFunc(tt.interruptAt, interrupt)
				}
				result, _ := admin.Switch(ctx, false)
				if !slices.Equal(c.log, tt.want) {
					t.Errorf("the commands are %q, want %q", c.log, tt.want)
				}
				if got := fmt.Sprint(result.Warnings); !strings.Contains(got, tt.wantWarning) || tt.wantWarning == "" && got != "[]" {
					t.Errorf("the warnings are %s, want %q", got, tt.wantWarning)
				}
			})
		})
	}
}
