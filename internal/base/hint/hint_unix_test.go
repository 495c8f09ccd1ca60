//go:build unix

package hint

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// A user pastes the text between the backticks into a shell. The program receives the exact name,
// and nothing else runs.
func TestCommandPassesNamesSafelyThroughShell(t *testing.T) {
	names := []string{
		"plain", "", "db backup", "two  spaces", " x ", "it's", `"x"`, "$HOME", "$(touch ran)", "`touch ran`",
		"'; touch ran; '", `\'; touch ran; \'`, "a>ran", "{a,b}", "/*", "=ls", "%s`", "-x", "--help", "-`x` 1",
		"a\tb\nc", "a\u202eb", "\xff", "é ü", strings.Repeat("long ", 200), strings.Repeat("`", 512),
	}
	for r := '!'; r <= '~'; r++ {
		names = append(names, string(r))
	}
	var script, want strings.Builder
	for _, name := range names {
		message := strings.Join(strings.Fields(Command("printf '<%s>' %v %s", name, name)), " ")
		script.WriteString(strings.Split(message, "`")[1] + "\n")
		want.WriteString("<" + name + ">")
		if strings.HasPrefix(name, "-") {
			want.WriteString("<-->")
		}
		want.WriteString("<" + name + ">")
	}
	for _, shell := range []string{"sh", "bash", "zsh", "fish"} {
		if _, err := exec.LookPath(shell); err != nil && shell != "sh" {
			continue
		}
		t.Run(shell, func(t *testing.T) {
			cmd := exec.Command(shell, "-c", script.String())
			cmd.Dir = t.TempDir()
			cmd.Stderr = t.Output()
			got, err := cmd.Output()
			if err != nil || string(got) != want.String() {
				t.Errorf("shell output = %q, %v\nwant %q", got, err, &want)
			}
			if files, _ := os.ReadDir(cmd.Dir); len(files) > 0 {
				t.Errorf("a name ran as shell code, and created %v", files)
			}
		})
	}
}
