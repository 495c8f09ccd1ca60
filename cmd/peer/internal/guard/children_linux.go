package guard

import (
	"os"
	"slices"
	"strings"
)

// maxWalks bounds the attempts to see the same tree twice. A tree that has just got TERM changes for
// a few walks, and one that never settles costs a scan of /proc after all.
const maxWalks = 10

// A treeWalk is the result of one pass through the kernel's lists of children.
type treeWalk struct {
	threads   []string // each has its own list
	processes []process
}

// listedDescendants returns this process's descendants without reading the host's other processes,
// so that hundreds of guards can stop at once. If ok is false, the caller must scan /proc.
//
// The kernel does not promise complete lists. Never conclude from them that a command is gone: only
// ECHILD or a scan shows that.
func listedDescendants() (found []process, ok bool) {
	return settledTree(func() (treeWalk, bool) { return walkChildren(func(process) {}) })
}

// visitDescendants is listedDescendants for a caller that cannot wait until the tree has settled. It
// calls visit whenever a walk finds a process.
func visitDescendants(visit func(process)) (ok bool) {
	_, ok = settledTree(func() (treeWalk, bool) { return walkChildren(visit) })
	return ok
}

// settledTree repeats walk until it gives the same result twice in a row. A walk misses a process if
// a sibling, its parent or its parent's thread exits meanwhile, and such an exit changes the next walk.
func settledTree(walk func() (treeWalk, bool)) (found []process, ok bool) {
	var previous *treeWalk
	for range maxWalks {
		current, readable := walk()
		switch {
		case !readable:
			previous = nil
		case previous != nil && slices.Equal(previous.threads, current.threads) && slices.Equal(previous.processes, current.processes):
			return current.processes, true
		default:
			previous = &current
		}
	}
	return nil, false
}

// walkChildren lists this process's descendants once. readable is false if one of them has vanished
// meanwhile, or if the kernel lacks CONFIG_PROC_CHILDREN. visit gets each process before its threads are
// read, because there may be thousands of them.
func walkChildren(visit func(process)) (w treeWalk, readable bool) {
	for parents := []string{"self"}; len(parents) > 0; parents = parents[1:] {
		dir := "/proc/" + parents[0] + "/task/"
		threads, err := os.ReadDir(dir)
		if err != nil {
			return w, false
		}
		for _, thread := range threads {
			w.threads = append(w.threads, thread.Name())
			list, err := os.ReadFile(dir + thread.Name() + "/children")
			if err != nil {
				return w, false
			}
			for name := range strings.FieldsSeq(string(list)) {
				child, ok := readProcess(name)
				if !ok {
					return w, false
				}
				visit(child)
				w.processes = append(w.processes, child)
				parents = append(parents, name)
			}
		}
	}
	return w, true
}
