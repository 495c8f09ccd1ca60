package commandtest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
)

// The last section of configuration.md is generated from the table of settings.
func TestSettingsPageIsCurrent(t *testing.T) {
	const file, heading = "../manual/configuration.md", "\n## Settings\n\n"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	prose, list, _ := strings.Cut(string(page), heading)
	if *update {
		if err := os.WriteFile(file, []byte(prose+heading+settingsList()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if list != settingsList() {
		t.Errorf("the manual's list of settings is outdated: run go test ./cmd/peer/commandtest -run %s -update", t.Name())
	}
}

// settingsList returns all settings as a Markdown list.
func settingsList() string {
	var b strings.Builder
	for _, s := range agent.Settings() {
		fmt.Fprintf(&b, "- `%s`", s.Path)
		if s.Flag != "" {
			fmt.Fprintf(&b, ", `--%s`", s.Flag)
		}
		if !s.Live {
			b.WriteString(", *restart*")
		}
		fmt.Fprintf(&b, ":\n  %s\n", strings.ReplaceAll(strings.ReplaceAll(s.Usage, "`", ""), " (default: ", "\n  (default: "))
	}
	return b.String()
}
