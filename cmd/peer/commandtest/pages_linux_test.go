package commandtest

import (
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/lifecycle"
)

// ReleaseExecutablePages drops the executable's pages from resident memory, and they are loaded
// again on demand.
func TestReleaseExecutablePagesShrinksRSS(t *testing.T) {
	resident := func() int {
		t.Helper()
		b, err := os.ReadFile("/proc/self/status")
		if err != nil {
			t.Fatal(err)
		}
		total := 0
		for line := range strings.Lines(string(b)) {
			// A program on a tmpfs, which /tmp often is, counts as shared memory.
			if strings.HasPrefix(line, "RssFile:") || strings.HasPrefix(line, "RssShmem:") {
				kb, err := strconv.Atoi(strings.Fields(line)[1])
				if err != nil {
					t.Fatal(err)
				}
				total += kb
			}
		}
		if total == 0 {
			t.Skip("this kernel does not tell RssFile")
		}
		return total
	}
	before := resident()
	if err := lifecycle.ReleaseExecutablePages(); err != nil {
		t.Fatal(err)
	}
	after := resident()
	t.Logf("%d kB of files resident before, %d kB after", before, after)
	if after > before/2 {
		t.Errorf("%d kB of files resident before, %d kB after, want less than half", before, after)
	}
	if build, ok := debug.ReadBuildInfo(); !ok || build.GoVersion == "" {
		t.Errorf("ReadBuildInfo after releasing the pages = %+v, want the Go version", build)
	}
}
