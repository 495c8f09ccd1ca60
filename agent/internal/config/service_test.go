package config_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
)

// A check's header values never appear in errors, warnings or printed settings.
func TestCheckSettingsNeverRevealHeaderValues(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "ca.pem")
	for _, c := range []struct {
		keys string
		mode os.FileMode
		says string      // expected in an error or a warning
		want http.Header // expected if says is empty
	}{
		{"header: {Authorization: SECRET, Accept: 'a, b', X: [SECRET, 1]}", 0o600, "", http.Header{"Authorization": {"SECRET"}, "Accept": {"a, b"}, "X": {"SECRET", "1"}}},
		{"header: {Host: shop}", 0o644, "", http.Header{"Host": {"shop"}}},
		{"header: {X-Api-Key: SECRET}", 0o644, "others may read this file", nil},
		{"header: 'Authorization: SECRET'", 0o600, "want a mapping", nil},
		{"header: ['Authorization: SECRET']", 0o600, "want a mapping", nil},
		{"header: {Authorization=SECRET}", 0o600, "NAME: VALUE", nil},
		{`header: {A: "SECRET\n"}`, 0o600, "line end", nil},
		{"header: {A: 'SECRET \xff'}", 0o600, "not UTF-8", nil},
		{"header: {A: 'SECRET ${B}'}", 0o600, "it has a variable", nil},
		{"header: {A: (not shown)}", 0o600, "in place of a secret", nil},
		{"headers: {A: SECRET}", 0o600, `did you mean "services[0].checks[0].header"`, nil},
		{"ca_file: " + missing, 0o600, "the check fails until this is fixed", nil},
	} {
		if runtime.GOOS == "windows" && c.mode != 0o600 {
			continue
		}
		file := filepath.Join(t.TempDir(), "peer.yaml")
		if err := os.WriteFile(file, []byte(web+"checks: [{http: 'https://h', "+c.keys+"}]"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(file, c.mode); err != nil {
			t.Fatal(err)
		}
		e, wrong := agent.Load(agent.Sources{File: file})
		shown, err := e.YAML()
		said := fmt.Sprint(wrong, e.Config.Warnings())
		if err != nil || !strings.Contains(said, c.says) || strings.Contains(fmt.Sprint(said, e.Values, string(shown)), "SECRET") {
			t.Errorf("Load with the check settings %s: errors and warnings = %s, want %q and no secret in any output; YAML() = %s, %v", c.keys, said, c.says, shown, err)
		}
		if got := e.Config.Services[0].Checks[0].Header; c.want != nil && (said != "<nil> []" || !reflect.DeepEqual(*got, c.want)) {
			t.Errorf("Load with the check settings %s: Header = %v, errors and warnings = %s; want Header %v and no errors or warnings", c.keys, got, said, c.want)
		}
	}
}
