package hint

import (
	"strings"
	"testing"
)

func TestCommandFormatsNamesAsSafeArguments(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Command("peer history %s", "jobs/db-backup.1"), "`peer history jobs/db-backup.1`"},
		{Command("peer history %s", "café"), "`peer history café`"},
		{Command("peer history --forget %s", "-x"), "`peer history --forget -- -x`"},
		{Command("peer undrain --service %v", "-x"), "`peer undrain --service -x`"},
		{Command("chown %s %s", "-a", "-b"), "`chown -- -a -b`"},
		{Command("peer locks %s", strings.Repeat("x", maxName+1)), "`peer locks NAME`"},
	} {
		if c.got != c.want {
			t.Errorf("Command() = %s, want %s", c.got, c.want)
		}
	}
}

func TestQuoteEscapesNameForShellOrUsesPlaceholder(t *testing.T) {
	for _, c := range []struct{ name, unix, windows string }{
		{"db backup", `'db backup'`, `"db backup"`},
		{"it's", `'it'\''s'`, `"it's"`},
		{"$HOME", `'$HOME'`, "NAME"},
		{"%PATH%", "'%PATH%'", "NAME"},
		{`a"&b`, `'a"&b'`, "NAME"},
		{`C:\peer`, `"$(printf 'C:\134peer')"`, `C:\peer`},
		{"a\n", "NAME", "NAME"},
		{"a\x00b", "NAME", "NAME"},
	} {
		if got := quoteUnix(c.name); got != c.unix {
			t.Errorf("quoteUnix(%q) = %s, want %s", c.name, got, c.unix)
		}
		if got := quoteWindows(c.name); got != c.windows {
			t.Errorf("quoteWindows(%q) = %s, want %s", c.name, got, c.windows)
		}
	}
}
