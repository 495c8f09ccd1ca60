//go:build unix

package crontab

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestFileWithoutItsEndIsReadOnceItHasSettled(t *testing.T) {
	const whole = "# peer: clean\n@daily rm -r shop/tmp\n"
	half := strings.TrimSuffix(whole, "/tmp\n")
	for name, c := range map[string]struct {
		versions []string // one each second
		wait     time.Duration
		want     string // the command, or the mistake
	}{
		"complete":         {[]string{whole}, 0, "rm -r shop/tmp"},
		"slow copy":        {[]string{"", half, half, whole}, 3 * time.Second, "rm -r shop/tmp"},
		"no final newline": {[]string{strings.TrimSpace(whole)}, settleTime, "rm -r shop/tmp"},
		"endless copy":     {strings.Split(strings.Repeat(half+"|", 12), "|"), maxSettleWait, "the file keeps changing"},
	} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "jobs.cron")
			var copying sync.WaitGroup
			defer copying.Wait()
			copying.Go(func() {
				for _, text := range c.versions {
					writeAt(t, path, text, time.Now())
					time.Sleep(time.Second - time.Millisecond) // never at the instant of a read
				}
			})
			synctest.Wait()
			began := time.Now()
			f := Read(path, testHost(t))
			got := ""
			for _, job := range f.Jobs {
				got += job.Command
			}
			for _, m := range f.Mistakes {
				got += m.Text
			}
			if waited := time.Since(began); !strings.HasPrefix(got, c.want) || waited != c.wait {
				t.Errorf("%s: read %q after %v, want %q after %v", name, got, waited, c.want, c.wait)
			}
		})
	}
}

func TestFileThatEveryUserMayWriteIsRefusedButPassesTheCheck(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jobs.cron")
	writeAt(t, path, "SHELL=/bin/sh\nPATH=/bin\n# peer: a\n@daily true\n", time.Now())
	for mode, want := range map[os.FileMode]string{0o664: "", 0o602: "f: every user may write the file"} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		toRun, checked := Read(path, testHost(t)), Check(path, testHost(t))
		wantRemarks(t, mode.String(), toRun.Mistakes, want)
		wantRemarks(t, mode.String(), checked.Advice, want)
		if runs := len(toRun.Jobs) == 1; runs != (want == "") || len(checked.Jobs) != 1 || len(checked.Mistakes) > 0 {
			t.Errorf("%v: Read = %+v and Check = %+v, want a job from Check, and from Read unless it refuses the file", mode, toRun, checked)
		}
	}
	wantRemarks(t, os.DevNull, Read(os.DevNull, testHost(t)).Mistakes, "")
}

func TestVersionChangesWithTheTextAndWhenTheFileIsGone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jobs.cron")
	writeAt(t, path, "A=1\n", time.Now())
	version := Read(path, testHost(t)).Version
	for text, want := range map[string]bool{"A=1\n": false, "A=2\n": true} {
		writeAt(t, path, text, time.Now().Add(time.Hour))
		if got := version.HasChanged(); got != want {
			t.Errorf("with %q, HasChanged = %v, want %v", text, got, want)
		}
	}
	if err := os.Remove(path); err != nil || !version.HasChanged() {
		t.Errorf("a removed file has not changed (%v)", err)
	}
}
