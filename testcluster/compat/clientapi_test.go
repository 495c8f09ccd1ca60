package compat_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/peerhq/peer/testcluster"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
)

// The directories of the client packages, in this tree and in a release.
const (
	pythonDir = "agent/api/python"
	nodeDir   = "agent/api/node"
)

// clientReleases are the releases that have the client packages.
var clientReleases = testcluster.ReleasesSince("v0.6.0")

func TestClientAPIStaysCompatibleWithReleases(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for part, command := range map[string][]string{
		"python": {"python3", "-B", "describe.py"},
		"node":   {"node", "describe.mjs"},
	} {
		t.Run(part, func(t *testing.T) {
			requireProgram(t, command[0])
			today := parseFacts(output(t, clientProject(t, repoRoot), command...))
			for _, r := range clientReleases {
				was := parseFacts(output(t, clientProject(t, r.Source(t)), command...))
				if len(was) == 0 {
					t.Fatalf("found no public names in %s", r.Name)
				}
				checkBreaks(t, r.Name, part, was.lostIn(today))
			}
		})
	}
}

// A type may change as long as existing programs still type-check. A textual comparison of the
// declarations cannot show that, so the test runs the real type checkers.
func TestClientTypesStillAcceptExistingPrograms(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	t.Run("python", func(t *testing.T) {
		checkTypes(t, requireProgram(t, "mypy"), "--strict", "--follow-imports=silent", "--cache-dir="+os.DevNull, "typed.py")
	})
	t.Run("node", func(t *testing.T) {
		tsc := requireProgram(t, "tsc")
		typeRoots := filepath.Join(filepath.Dir(tsc), "../@types") // tsc is in node_modules/.bin
		checkTypes(t, tsc, "--strict", "--noEmit", "--skipLibCheck", "--module", "nodenext", "--target", "es2022",
			"--lib", "es2023", "--types", "node", "--typeRoots", typeRoots, "typed.mts")
	})
}

func checkTypes(t *testing.T, checker string, args ...string) {
	t.Helper()
	cmd := exec.Command(checker, args...)
	cmd.Dir = clientProject(t, repoRoot)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("BREAK: a program in testdata/clients no longer passes its type checker: %v\n%s", err, out)
	}
}

// clientProject returns a copy of testdata/clients in which the packages of the tree at root
// can be imported by name.
func clientProject(t *testing.T, root string) string {
	dir := t.TempDir()
	copyFiles(t, "testdata/clients", dir)
	symlink(t, filepath.Join(root, pythonDir, "peerhq"), filepath.Join(dir, "peerhq"))
	symlink(t, filepath.Join(root, nodeDir), filepath.Join(dir, "node_modules/@peerhq/client"))
	return dir
}

func symlink(t *testing.T, target, link string) {
	t.Helper()
	target, err := filepath.Abs(target)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Dir(link), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
}

func requireProgram(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		testenv.Unavailable(t, name, "no "+name+" on the PATH: see .ci/install.sh")
	}
	return path
}
