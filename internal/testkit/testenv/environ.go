package testenv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// CleanEnv returns the process's environment without the PEER_ variables and the HTTP proxy. An
// agent that starts in it stores nothing, unless it has a data directory.
func CleanEnv() []string {
	return append(slices.DeleteFunc(os.Environ(), affectsTests), stateHomeVar+"="+noStateHome())
}

const stateHomeVar = "XDG_STATE_HOME"

// noStateHome returns a directory that not even root can create, because its parent is a file. In any
// real one, the agents of different tests would find each other's services.
func noStateHome() string {
	program, _ := os.Executable()
	return filepath.Join(program, "state")
}

// UnsetUserEnv gives this process the environment of [CleanEnv], but keeps the PEER_TEST_
// variables. It is for the TestMain of a package whose code or child processes read them.
func UnsetUserEnv() {
	for _, variable := range os.Environ() {
		if affectsTests(variable) && !strings.HasPrefix(variable, "PEER_TEST_") {
			name, _, _ := strings.Cut(variable, "=")
			os.Unsetenv(name)
		}
	}
	os.Setenv(stateHomeVar, noStateHome())
}

// affectsTests reports whether a NAME=VALUE pair configures peer, or diverts requests for a test's
// servers. It excludes https_proxy, which the go command may need to download modules.
func affectsTests(variable string) bool {
	name, _, _ := strings.Cut(strings.ToUpper(variable), "=")
	return strings.HasPrefix(name, "PEER_") || name == "HTTP_PROXY" || name == "ALL_PROXY" || name == stateHomeVar
}
