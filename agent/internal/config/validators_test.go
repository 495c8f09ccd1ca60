package config_test

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/base/hint"
)

func TestInvalidAllowedHostsAreRejected(t *testing.T) {
	for _, bad := range []string{"", ".", "*", "http://x", "a,b", "x:80", "[::1]:80", "x y"} {
		err := agent.Config{Name: "a", HTTP: agent.HTTPConfig{AllowedHosts: []string{bad}}}.Validate()
		if err == nil || !strings.Contains(err.Error(), "Config.HTTP.AllowedHosts") {
			t.Errorf("allowed host %q: error %v, want one that names Config.HTTP.AllowedHosts", bad, err)
		}
	}
}

// Groups may be given by numeric ID, because a binary without cgo cannot look up LDAP groups by
// name.
func TestGroupSettingsAcceptNumericIDs(t *testing.T) {
	check := func(group string) error {
		return agent.Config{Name: "a", Access: agent.AccessConfig{OperatorGroup: group}}.Validate()
	}
	if err := check("1234567"); err != nil {
		t.Error(err)
	}
	if err := check("domain users"); err == nil || !strings.Contains(err.Error(), hint.Command("getent group %s", "domain users")) {
		t.Errorf("Validate = %v, want an error that suggests getent group", err)
	}
}
