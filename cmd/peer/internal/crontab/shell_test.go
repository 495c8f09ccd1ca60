//go:build unix

package crontab

import (
	"os/exec"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestOnlyASimpleCommandThatEndsInABashRedirectionIsAwaited(t *testing.T) {
	for text, want := range map[string]bool{
		`backup &>>log`:                    true,
		`A=1 backup "a;b" <in &> log # up`: true,
		`backup 2>&1 &>log-$(date +\%F)`:   true,
		`backup >log 2>&1`:                 false,
		`setsid app &>log`:                 false,
		`cd /srv && backup &>log`:          false,
		`tunnel & backup &>log`:            false,
		`dump | gzip &>log`:                false,
		`backup &>log; clean`:              false,
		`backup &>log --all`:               false,
		`app &>log &`:                      false,
		`echo "a &>log"`:                   false,
		`&>log`:                            false,
	} {
		job := onlyJob(t, "# peer: a\n@daily "+text)
		if got := job.Script("dash") != job.Command; got != want {
			t.Errorf("%s: awaited under dash = %v, want %v", text, got, want)
		}
		if got := job.Script("bash"); got != job.Command {
			t.Errorf("%s: the script for bash = %q, want the command", text, got)
		}
	}
}

// Debian's sh puts the command in the background, and others do not. Its status must count under either.
func TestStatusOfARedirectedCommandCounts(t *testing.T) {
	for _, shell := range []string{"sh", "bash"} {
		if _, err := exec.LookPath(shell); err != nil {
			testenv.Unavailable(t, shell, err.Error())
		}
		for text, wantsFailure := range map[string]bool{"false &>/dev/null # up": true, "true &>/dev/null": false, "true &>/missing/log": true} {
			script := onlyJob(t, "# peer: a\n@daily "+text).Script("sh")
			if err := exec.Command(shell, "-c", script).Run(); (err != nil) != wantsFailure {
				t.Errorf("%s under %s: error = %v, want a failure: %v", text, shell, err, wantsFailure)
			}
		}
	}
}
