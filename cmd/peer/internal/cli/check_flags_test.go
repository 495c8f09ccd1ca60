package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHeaderFileIsDecodedAndBounded(t *testing.T) {
	file := filepath.Join(t.TempDir(), "headers")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("\ufeffHost: a\r\n")
	if h, err := parseHeader([]string{"@" + file}); err != nil || h.Get("Host") != "a" {
		t.Errorf("parseHeader = %v, %v; want Host: a", h, err)
	}
	write(strings.Repeat("A: b\n", 20_000))
	if _, err := parseHeader([]string{"@" + file}); err == nil || !strings.Contains(err.Error(), "larger than 64 KB") {
		t.Errorf("parseHeader = %v, want the limit", err)
	}
}
