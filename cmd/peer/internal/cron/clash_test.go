package cron

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/crontab"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

func TestNameInTwoFilesIsAClashOnceBothAreCalledInTwoMinutes(t *testing.T) {
	// Each word is a minute, and each letter a call for that file. All files but x have the same job. A capital finds a clash.
	for _, want := range []string{"ab aB AB BA", "ab ba BA", "a a b b b b b", "a ab b b b", "a ba b b b", "a ab a a a", "ax ax ax", "ab aB A A a a"} {
		t.Setenv("XDG_STATE_HOME", t.TempDir())
		var host jobapi.Crontabs
		var got []string
		for minute, calls := range strings.Fields(strings.ToLower(want)) {
			word := ""
			for second, file := range strings.Split(calls, "") {
				name := map[bool]string{true: "other", false: "backup"}[file == "x"]
				host.Now = start.Add(time.Duration(minute)*time.Minute + time.Duration(second)*time.Second)
				if _, isFound := findClash(file, []crontab.Job{{Name: name}}, host); isFound {
					word += strings.ToUpper(file)
				} else {
					word += file
				}
				host.Crontabs = slices.DeleteFunc(host.Crontabs, func(c jobapi.CalledCrontab) bool { return c.ID == fileID(file) })
				host.Crontabs = append(host.Crontabs, jobapi.CalledCrontab{ID: fileID(file), Called: host.Now, Jobs: []jobapi.DeclaredJob{{Name: name}}})
			}
			got = append(got, word)
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("clashes = %q, want %q", got, want)
		}
	}
}
