package compat_test

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/testcluster"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
)

// commandDir has the last release's tests of the command.
const commandDir = "cmd/peer/commandtest"

// blackBoxFiles matches the files in commandDir with the tests of lock, elect and watch.
var blackBoxFiles = regexp.MustCompile(`^(lock|job|elect|watch|terminal|session|event_wait|http_lock)(_.+)?_test\.go$`)

// inProcessTests are the tests in blackBoxFiles that never start the binary.
var inProcessTests = []string{
	"TestKilledHTTPClientLosesItsLock", "TestLeaseEndsWithItsProcess", "TestHTTPClientStopsItsJobAfterAForcedRelease",
}

// upgradeTests are the tests that build an earlier release from git history. They cannot run here,
// because our copy of the last release's source has no git history.
var upgradeTests = []string{
	"TestLocksStayHeldWhenTheAgentIsUpgraded", "TestLastReleaseReadsAndKeepsADeadline",
	"TestV050ReadsAndKeepsADeadline", "TestV060ReadsAndKeepsADeadline", "TestV070ReadsAndKeepsADeadline",
}

// ciTests run in the ci tier, along with all the scripts. The other tests run only in the full
// tier. ciTests are short, and cover each command once with Redis and once with the release's
// agent.
var ciTests = []string{
	"TestLockPassesStdinArgumentsAndEnvironmentToCommand",
	"TestLockExitsWithTheCommandsExitStatus",
	"TestLockStopsCommandAfterAForcedRelease",
	"TestCommandBehavesTheSameUnderPeerAndFlock",
	"TestLockFallsBackToTheAgentWithoutTheRedisPassword",
	"TestHolderNoticesForcedReleaseAfterAnAgentRestart",
	"TestDirectAndAgentLocksShareOneSlotLimitAndQueue",
	"TestSIGTERMToAJobStopsItsDaemons",
	"TestStopSignalReachesOnlyTheMainProcessOfAJob",
	"TestElectRunsCandidatesOneAtATime",
	"TestElectRebalancesShardsWithOneWorkerPerShard",
	"TestElectRejectsInvalidFlags",
	"TestOnHUPFlagSelectsHowElectHandlesSIGHUP",
	"TestHUPRestartKeepsTheLeader",
	"TestWatchOnceExitsWithTheCommandsStatus",
	"TestWatchRunsCommandWhenInstancesChange",
	"TestWatchRunsCommandForEachEventAndRetriesFailures",
	"TestWatchesThatShareALockRunOneAtATime",
	"TestEventWaitReportsHandlerOutputAndExitStatus",
}

// patches fix flaky tests in the release. The failures are intermittent, so a patch, unlike an
// accepted difference, does not need a test that fails without it.
var patches = []edit{
	// If a ^C arrives between its prompt and its read, bash prints no new prompt until the next key.
	{commandDir + "/terminal_interrupt_test.go", `testcluster/slow"`, `testcluster/slow"; "github.com/peerhq/peer/testcluster/testenv"`},
	{commandDir + "/terminal_interrupt_test.go", `s.enter("sleep 0.5\n") // the guard starts its witness meanwhile
	s.expect("inner> ")`, `shell := filepath.Join(t.TempDir(), "shell")
	s.enter("ln -s /proc/$$ " + shell + "; sleep 0.5\n")
	s.expect("inner> ")
	testenv.Eventually(t, "bash waits for input", func() bool {
		stat, _ := os.ReadFile(shell + "/stat")
		return strings.Contains(string(stat), "(bash) S ")
	})`},
}

// TestLastReleaseCommandTestsStillPass runs the last release's scripts, and its tests of lock, elect and
// watch, against the binary of this tree. The agents and lock clients that those tests start in
// their own process are the release's, so this also tests the two versions together.
// testdata/differences.txt lists the accepted differences.
//
// The test is not parallel, so that the other tests of this package do not delay it.
func TestLastReleaseCommandTestsStillPass(t *testing.T) {
	slow.Test(t)
	source := testcluster.LastRelease().Source(t)
	env := envWithPeer(t, testenv.Binary(t))
	build := func(edits []edit) testProgram {
		return buildCommandTests(t, source, slices.Concat(patches, edits), env)
	}
	released := build(nil)
	files := blackBoxTests(t, source, released)

	// Check that the tests start the given binary. They would always pass against the release's own.
	broken := released
	broken.env = envWithPeer(t, writeBrokenPeer(t))
	if got := broken.run("TestScripts/version"); !strings.Contains(got.output, brokenPeerMessage) {
		t.Fatalf("the tests of the release do not start the binary in PEER_TEST_BINARY\n%s", got.output)
	}

	for _, name := range ciTests {
		if files[name] == "" {
			t.Fatalf("the last release has no test %s: remove it from ciTests", name)
		}
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool { return !isSelected(name) })
	differences := filterDifferences(readDifferences(t), difference.isOfCommand)
	oldSuite{source, files, differences, build}.run(t, names)
}

// isSelected reports whether the release's test of that name runs in the selected tier.
func isSelected(name string) bool {
	return slow.FullEnabled() || strings.HasPrefix(name, "TestScripts/") || slices.Contains(ciTests, name)
}

const brokenPeerMessage = "this peer is broken"

func writeBrokenPeer(t *testing.T) string {
	script := writeFile(t, filepath.Join(t.TempDir(), "peer"), "#!/bin/sh\necho "+brokenPeerMessage+"\nexit 1\n")
	if err := os.Chmod(script, 0o700); err != nil {
		t.Fatal(err)
	}
	return script
}

// envWithPeer returns the environment variables that make the release's tests run binary as peer.
func envWithPeer(t *testing.T, binary string) []string {
	binary, err := filepath.Abs(binary)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(binary, filepath.Join(dir, "peer")); err != nil {
		t.Fatal(err)
	}
	return []string{
		"PATH=" + dir + string(filepath.ListSeparator) + os.Getenv("PATH"),
		"PEER_TEST_BINARY=" + binary,
	}
}

// blackBoxTests maps each script and test that exercises the binary to its source file.
func blackBoxTests(t *testing.T, source string, program testProgram) map[string]string {
	glob := func(pattern string) []string {
		matches, err := fs.Glob(os.DirFS(source), path.Join(commandDir, pattern))
		if err != nil || len(matches) == 0 {
			t.Fatalf("found no %s in %s: %v", pattern, filepath.Join(source, commandDir), err)
		}
		return matches
	}
	files := map[string]string{}
	for _, file := range glob("testdata/*.txtar") {
		files["TestScripts/"+strings.TrimSuffix(path.Base(file), ".txtar")] = file
	}
	// The program lists only the tests that were compiled for this system.
	list := slices.Concat([]string{"env"}, program.env, []string{program.path, "-test.list=^Test"})
	compiled := strings.Fields(output(t, program.dir, list...))
	excluded := slices.Concat(inProcessTests, upgradeTests)
	for _, file := range glob("*_test.go") {
		if !blackBoxFiles.MatchString(path.Base(file)) {
			continue
		}
		text := readFile(t, filepath.Join(source, file))
		for _, name := range compiled {
			if strings.Contains(text, "\nfunc "+name+"(") && !slices.Contains(excluded, name) {
				files[name] = file
			}
		}
	}
	return files
}

// buildCommandTests builds the release's command tests with the edits applied. Edits to Go files
// are compiled in. Edits to scripts and golden files are applied to a copy of the source.
func buildCommandTests(t *testing.T, source string, edits []edit, env []string) testProgram {
	codeEdits, dataEdits := splitEdits(edits)
	root := source
	if len(dataEdits) > 0 {
		root = t.TempDir()
		if err := os.CopyFS(root, os.DirFS(source)); err != nil {
			t.Fatal(err)
		}
		for name, text := range editedFiles(t, source, dataEdits) {
			writeFile(t, filepath.Join(root, name), text)
		}
	}
	return testProgram{compileTests(t, source, commandDir, codeEdits), filepath.Join(root, commandDir), env}
}
