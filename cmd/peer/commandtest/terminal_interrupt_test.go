//go:build linux

package commandtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// awaitGuard is the start of a script. It continues once its guard has finished starting it, which
// it knows from a signal that it sends to peer and that the guard forwards.
const awaitGuard = `trap 'guarded=1' CONT; read -r _ _ _ holder _ </proc/$PPID/stat; kill -CONT $holder
until [ "$guarded" ]; do sleep 0.01; done
`

// openShellIn opens a shell in a new directory that has the given files.
func openShellIn(t *testing.T, files map[string]string) *screen {
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := openShell(t, testredis.StartAny(t))
	s.enter("cd '" + dir + "'\n")
	s.expect("$ ")
	return s
}

// COMMAND handles ^C and exits with 3. Nothing starts it again, and the calling script stops.
func TestHandledInterruptEndsPeerAndItsScript(t *testing.T) {
	t.Parallel()
	const handler = `trap 'exit 3' INT; echo ready >&2; while :; do sleep 0.05; done`
	for name, c := range map[string]struct{ line, code string }{
		"lock":               {"peer lock demo -- sh handler", "3"},
		"a loop":             {"dash -c 'for n in 1 2; do peer lock demo -- sh handler; done'", "130"},
		"nested locks":       {"dash -c 'for n in 1 2; do peer lock outer -- peer lock demo -- sh handler; done'", "130"},
		"elect":              {"peer elect --restart demo -- sh handler", "3"},
		"terminal on demand": {"peer elect --restart demo -- sh prompt >/dev/null", "3"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "elect" {
				slow.Test(t)
				requireTool(t, "dash") // bash continues after a program has handled ^C, also without peer
			}
			t.Parallel()
			s := openShellIn(t, map[string]string{"handler": awaitGuard + handler, "prompt": "stty echo\n" + handler})
			s.enter(c.line + "\n")
			s.expect("ready")
			s.enter(keyInterrupt)
			s.expect("$ ")
			s.enter("echo code=$?\n")
			s.expect("code=" + c.code + "\r")
			if runs := strings.Count(s.all(), "ready"); runs != 1 {
				t.Errorf("COMMAND ran %d times, want once; the screen shows %q", runs, s.all())
			}
		})
	}
}

// The calling script continues if the SIGINT would not have reached it without peer.
func TestScriptContinuesAfterAnInterruptThatWasNotForIt(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "dash")
	s := openShellIn(t, map[string]string{
		"killer": awaitGuard + `trap 'exit 3' INT; kill -INT $holder; while :; do sleep 0.05; done`,
		"script": `peer lock demo -- sh killer; echo "killed=$?"; PS1='inner> ' peer lock demo -- bash --norc -i; echo "shell=$?"`,
	})
	s.enter("dash script\n")
	s.expect("killed=3")
	s.expect("inner> ")
	shell := filepath.Join(t.TempDir(), "shell")
	s.enter("ln -s /proc/$$ " + shell + "; sleep 0.5\n") // the guard starts its witness meanwhile
	s.expect("inner> ")
	// If a ^C arrives between its prompt and its read, bash prints no new prompt until the next key.
	testenv.Eventually(t, "bash waits for input", func() bool {
		stat, _ := os.ReadFile(shell + "/stat")
		return strings.Contains(string(stat), "(bash) S ")
	})
	s.enter(keyInterrupt)
	s.expect("inner> ")
	s.enter("sleep 0.5; exit 4\n") // the guard sees the ^C while the shell exists
	s.expect("shell=4")
}

// The standard input of a watch's COMMAND is a pipe, so it gets the terminal only if it asks for it,
// as ssh does for a password.
func TestHandledInterruptEndsWatch(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startAgent(t, "a", nil)
	s := openShellIn(t, map[string]string{"prompt": `stty echo </dev/tty; trap 'exit 1' INT; echo ready; while :; do sleep 0.05; done`})
	s.enter("peer watch --addr " + a.HTTPAddr() + " --members -- sh prompt\n")
	s.expect("ready")
	s.enter(keyInterrupt)
	s.expect("$ ")
	s.enter("echo code=$?\n")
	s.expect("code=130")
}
