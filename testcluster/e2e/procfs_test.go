package e2e

import (
	"time"

	"github.com/prometheus/procfs"
)

// pids returns the nodes' process IDs.
func pids(w *World, nodes ...*Node) (ids []int) {
	for _, n := range nodes {
		ids = append(ids, w.Status(n).Node.PID)
	}
	return ids
}

// fromProc reads information about a process from /proc.
func fromProc[T any](w *World, id int, read func(procfs.Proc) (T, error)) T {
	p, err := procfs.NewProc(id)
	if err != nil {
		w.Fatal(err)
	}
	v, err := read(p)
	if err != nil {
		w.Fatal(err)
	}
	return v
}

// usage returns the mean CPU time and resident bytes of processes.
func usage(w *World, ids []int) (cpu time.Duration, rss int) {
	for _, id := range ids {
		s := fromProc(w, id, procfs.Proc.Stat)
		cpu += time.Duration(s.CPUTime() * float64(time.Second))
		rss += s.ResidentMemory()
	}
	return cpu / time.Duration(len(ids)), rss / len(ids)
}

// failedDials returns the number of failed TCP connection attempts on the nodes' hosts.
func failedDials(w *World, nodes []*Node) (n int64) {
	for _, id := range pids(w, nodes...) {
		n += int64(*fromProc(w, id, procfs.Proc.Snmp).AttemptFails)
	}
	return n
}
