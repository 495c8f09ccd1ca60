package repo_test

import (
	"os"
	"regexp"
	"testing"
)

// A comparison with a POSIX network error compiles on Windows, but never matches there.
func TestNetworkErrorsAreClassifiedInOnePlace(t *testing.T) {
	networkError := regexp.MustCompile(`(?m)^[^/\n]*(syscall\.E(CONN|ADDR|HOST|NET|TIMEDOUT)\w*)`)
	edges, _ := scanImports(t, ".")
	for _, e := range edges {
		if e.pkg != "syscall" || e.inTestFile() || e.inDir("internal/base/neterr", "testcluster", "internal/testkit") {
			continue
		}
		source, err := os.ReadFile(e.file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range networkError.FindAllSubmatch(source, -1) {
			t.Errorf("%s uses %s; call internal/base/neterr instead", e.file, match[1])
		}
	}
}
