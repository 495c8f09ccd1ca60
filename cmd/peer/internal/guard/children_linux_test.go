package guard

import (
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Each word is one walk: a letter is a process, a digit is a thread, and ! is a failed read.
func TestListsOfChildrenAreTrustedOnlyWhenTwoWalksAgree(t *testing.T) {
	for name, c := range map[string]struct{ walks, want string }{
		"nothing changes":           {"ab ab", "ab"},
		"a sibling's exit hides b":  {"ac bc bc", "bc"},
		"two threads' exits hide b": {"a123 a13 a1b a1b", "ab"},
		"a process vanishes":        {"a a! a ab ab", "ab"},
		"the tree never settles":    {strings.Repeat("a b ", maxWalks), "a scan"},
		"the kernel keeps no lists": {strings.Repeat("! ", maxWalks), "a scan"},
	} {
		walks := strings.Fields(c.walks)
		found, ok := settledTree(func() (w treeWalk, readable bool) {
			word := walks[0]
			walks = walks[1:]
			for _, r := range word {
				if r >= 'a' {
					w.processes = append(w.processes, process{name: string(r)})
				} else {
					w.threads = append(w.threads, string(r))
				}
			}
			return w, !strings.Contains(word, "!")
		})
		var got strings.Builder
		for _, p := range found {
			got.WriteString(p.name)
		}
		if !ok {
			got.WriteString("a scan")
		}
		if got.String() != c.want {
			t.Errorf("%s: the walks %q result in %q, want %q", name, c.walks, &got, c.want)
		}
	}
}

// Reading the lists of thousands of threads would delay KILL.
func TestWalkVisitsAProcessBeforeItReadsItsThreads(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "60")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	pid := child.Process.Pid
	sawThread := false
	settledTree(func() (treeWalk, bool) {
		w, readable := walkChildren(func(p process) {
			if p.pid == pid {
				_ = child.Process.Kill()
				_ = child.Wait()
			}
		})
		sawThread = sawThread || slices.Contains(w.threads, strconv.Itoa(pid))
		return w, readable
	})
	if child.ProcessState == nil || sawThread {
		t.Errorf("visited: %v, thread read: %v; want the visit to end the child first", child.ProcessState != nil, sawThread)
	}
}
