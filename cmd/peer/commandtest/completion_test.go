package commandtest

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// inShell runs a script in a real shell, with no agent available, and returns the lines of its
// output.
func inShell(t *testing.T, shell string, args ...string) []string {
	t.Helper()
	path, err := exec.LookPath(shell)
	if err != nil {
		testenv.Unavailable(t, shell, err.Error())
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "PEER_HTTP_ADDR="+freeAddr(), "PEER_CONFIG="+emptyFile(t), "HOME="+t.TempDir())
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("running the completion script with %s %v failed: %v", shell, args, err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

func expectLine(t *testing.T, lines []string, want string) {
	t.Helper()
	for _, l := range lines {
		if strings.HasPrefix(l, want) {
			return
		}
	}
	t.Errorf("no completion begins with %q; completions: %q", want, lines)
}

func TestZshCompletionOffersCommandsAndFlags(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	// zsh's completion system needs a terminal, so stubs print the candidates that it would receive.
	script := func(words string) []string {
		return inShell(t, "zsh", "-f", "-c", `compdef() { }; _files() { }; _normal() { print -- normal $words }
			_describe() { print -l -- "${(@P)3}" }
			source ../packaging/completion/_peer; words=(`+words+`); CURRENT=$#words; _peer`)
	}
	expectLine(t, script(`peer memb`), "members:")
	expectLine(t, script(`peer next --policy fast`), "fastest")
	expectLine(t, script(`peer members --stat`), "--state:")
	expectLine(t, script(`peer lock demo -- touch x`), "normal touch x")
}

func TestFishCompletionOffersCommandsAndFlags(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	script := func(line string) []string {
		return inShell(t, "fish", "--no-config", "-c", "source ../packaging/completion/peer.fish; complete -C '"+line+"'")
	}
	expectLine(t, script("peer memb"), "members\t")
	expectLine(t, script("peer next --policy fast"), "fastest")
	expectLine(t, script("peer members --stat"), "--state\t")
	expectLine(t, script("peer lock demo -- mkfif"), "mkfifo")
}
