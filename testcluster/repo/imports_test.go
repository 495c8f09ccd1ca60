//go:build linux

package repo_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

func TestPublicPackagesImportNoProfiler(t *testing.T) {
	slow.Test(t)
	for _, pkg := range publicPackages {
		if slices.Contains(strings.Fields(shell(t, ".", nil, "go list -deps ./"+pkg)), "net/http/pprof") {
			t.Errorf("%s imports net/http/pprof, which publishes the profiles of every program that imports it", pkg)
		}
	}
}

// globalsProgram imports a package, and prints what is in the standard library's global registries.
const globalsProgram = `package main

import (
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"reflect"
	"runtime"

	_ %q
)

// A ServeMux cannot list its patterns, so this reads them from its index.
func printPatterns(patterns reflect.Value) {
	for _, p := range patterns.Seq2() {
		fmt.Println(p.Elem().FieldByName("str"))
	}
}

func main() {
	index := reflect.ValueOf(http.DefaultServeMux).Elem().FieldByName("index")
	printPatterns(index.FieldByName("multis"))
	for _, patterns := range index.FieldByName("segments").Seq2() {
		printPatterns(patterns)
	}
	flag.VisitAll(func(f *flag.Flag) { fmt.Println("-" + f.Name) })
	if log.Writer() != os.Stderr || log.Flags() != log.LstdFlags {
		fmt.Println("logger")
	}
	if runtime.NumGoroutine() > 1 {
		fmt.Println("goroutines")
	}
}
`

func TestImportingAPackageRegistersNothingGlobally(t *testing.T) {
	slow.Full(t)
	unavoidable := map[string]string{"agent": "/debug/vars"} // comes with Prometheus's client
	for _, pkg := range publicPackages {
		want := unavoidable[pkg]
		program := filepath.Join(t.TempDir(), "main.go")
		writeFile(t, program, fmt.Sprintf(globalsProgram, module+"/"+pkg))
		found := strings.Fields(strings.ReplaceAll(shell(t, ".", []string{"PROGRAM=" + program}, `go run "$PROGRAM"`), "GET ", ""))
		slices.Sort(found)
		if got := strings.Join(slices.Compact(found), " "); got != want {
			t.Errorf("importing %s registers %q, want %q", pkg, got, want)
		}
	}
}
