package testenv

import (
	"os"
	"slices"
	"strings"
)

// CleanEnv returns the process's environment without the PEER_ variables and the HTTP proxy.
func CleanEnv() []string {
	return slices.DeleteFunc(os.Environ(), affectsTests)
}

// UnsetUserEnv removes from this process the variables that [CleanEnv] omits, except for the
// PEER_TEST_ ones. It is for the TestMain of a package whose code or child processes read them.
func UnsetUserEnv() {
	for _, variable := range os.Environ() {
		if affectsTests(variable) && !strings.HasPrefix(variable, "PEER_TEST_") {
			name, _, _ := strings.Cut(variable, "=")
			os.Unsetenv(name)
		}
	}
}

// affectsTests reports whether a NAME=VALUE pair configures peer, or diverts requests for a test's
// servers. It excludes https_proxy, which the go command may need to download modules.
func affectsTests(variable string) bool {
	name, _, _ := strings.Cut(strings.ToUpper(variable), "=")
	return strings.HasPrefix(name, "PEER_") || name == "HTTP_PROXY" || name == "ALL_PROXY"
}
