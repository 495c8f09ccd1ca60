// Command gotest runs go test for .ci/run, and adds these features:
//
//   - A test that has passed in an earlier phase does not run again.
//   - A skip is a failure, unless its reason is in the list of allowed ones.
//   - With -retry, a failed test runs once more, alone, and is reported as flaky if it passes.
//   - It prints the tests that took longest.
//
// Usage:
//
//	gotest -logs DIR -phase NAME [-retry] go test ARGUMENT...
//
// A phase is one invocation of gotest. Its go test -json events are kept in DIR/NAME.json. The
// other files in DIR contain the events of the earlier phases.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// maxRetries is the largest number of failed tests that are retried. More failures than that are
// unlikely to be flakes.
const maxRetries = 4

func main() {
	log.SetFlags(0)
	logs := flag.String("logs", "", "the `directory` with the events of all phases")
	phase := flag.String("phase", "", "the `name` of this phase")
	retry := flag.Bool("retry", false, "run a failed test once more, alone")
	flag.Parse()
	if *logs == "" || *phase == "" || flag.NArg() < 3 {
		log.Fatal("usage: gotest -logs DIR -phase NAME [-retry] go test ARGUMENT...")
	}
	if err := runPhase(*logs, *phase, *retry, flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func runPhase(logs, phase string, retry bool, command []string) error {
	earlier, err := readLogs(logs)
	if err != nil {
		return err
	}
	command = withoutPassed(command, earlier)
	current, err := goTest(command, filepath.Join(logs, phase+".json"))
	if err != nil {
		return err
	}
	current.printLongest(os.Stdout, 12)

	failed := current.failures()
	if retry && len(failed) <= maxRetries {
		failed, err = retryAlone(failed, command, filepath.Join(logs, phase))
		if err != nil {
			return err
		}
	}
	for _, r := range failed {
		fmt.Printf("FAIL %s\n", r)
	}
	skipped := current.forbiddenSkips()
	for _, r := range skipped {
		fmt.Printf("FAIL %s was skipped:\n%s", r, &r.output)
	}
	fmt.Printf("%s: %d passed, %d failed\n", phase, current.passed(), len(failed)+len(skipped))
	if len(failed)+len(skipped) > 0 {
		return errors.New("the phase " + phase + " has failed")
	}
	return nil
}

// withoutPassed narrows a command to the tests that have not passed yet, if all its packages have
// run before. It drops the packages that have no test left, which saves linking them.
func withoutPassed(command []string, earlier *results) []string {
	for _, arg := range command[2:] {
		if !strings.HasPrefix(arg, "-") && earlier.byID[testID{pkg: arg}] == nil {
			return command
		}
	}
	run, skip := earlier.patterns()
	command = slices.DeleteFunc(slices.Clone(command), earlier.finished)
	return slices.Insert(command, 2, "-run="+run, "-skip="+skip)
}

// retryAlone runs each failed test again, and returns the tests that still fail or may not be
// retried.
func retryAlone(failed []*result, command []string, logPrefix string) ([]*result, error) {
	var flags []string
	for _, arg := range command[2:] {
		if strings.HasPrefix(arg, "-") {
			flags = append(flags, arg)
		}
	}
	var remaining []*result
	for i, r := range failed {
		if !r.retryable() {
			remaining = append(remaining, r)
			continue
		}
		alone := slices.Concat(command[:2], flags, []string{"-run=^" + r.test + "$", r.pkg})
		again, err := goTest(alone, fmt.Sprintf("%s-retry-%d.json", logPrefix, i))
		if err != nil {
			return nil, err
		}
		if len(again.failures()) > 0 || again.passed() == 0 {
			remaining = append(remaining, r)
			continue
		}
		fmt.Printf("FLAKY %s failed, and then passed alone: find the cause in its output above\n", r)
	}
	return remaining, nil
}

// goTest runs a go test command, prints its failures as they come, and keeps its events in a file.
func goTest(command []string, path string) (*results, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	cmd := exec.Command(command[0], slices.Insert(slices.Clone(command[1:]), 1, "-json")...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	all := new(results)
	readErr := all.read(io.TeeReader(events, file), os.Stdout)
	if readErr != nil {
		cmd.Process.Kill()
	}
	exitErr := cmd.Wait()
	if readErr != nil {
		return nil, fmt.Errorf("read the events of go test: %w", readErr)
	}
	if exitErr != nil && len(all.failures()) == 0 {
		return nil, fmt.Errorf("go test: %w", exitErr)
	}
	return all, nil
}

// readLogs returns the last result of each test in the earlier phases.
func readLogs(dir string) (*results, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	all := new(results)
	for _, entry := range entries {
		file, err := os.Open(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		phase := new(results)
		err = phase.read(file, io.Discard)
		file.Close()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", file.Name(), err)
		}
		all.merge(phase)
	}
	return all, nil
}
