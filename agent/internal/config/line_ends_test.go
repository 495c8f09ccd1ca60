package config_test

import (
	"strings"
	"testing"
)

func TestErrorHasTheSameLineWithWindowsLineEnds(t *testing.T) {
	const text = "# one\n# two\nname: a\nbnd: x\n"
	for _, yaml := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")} {
		if _, _, _, err := (input{yaml: yaml}).load(t); err == nil || !strings.Contains(err.Error(), "peer.yaml:4:1") {
			t.Errorf("load(%q) = %v, want an error in line 4", yaml, err)
		}
	}
}
