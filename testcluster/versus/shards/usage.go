//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// usage is the combined resource use of a process and its direct children. The children of
// `peer elect` are the processes that supervise its workers.
type usage struct {
	processes int
	pssKB     int // proportional set size: shared pages are divided among their users
	cpu       time.Duration
}

// usageOf sums the resource use of the process parent and its direct children.
func usageOf(parent int) (usage, error) {
	var u usage
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return u, err
	}
	for _, path := range stats {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // the process has ended
		}
		dir := filepath.Dir(path)
		// The format is "PID (NAME) STATE PPID ...", and NAME may contain parentheses.
		nameEnd := strings.LastIndexByte(string(stat), ')')
		ppid := strings.Fields(string(stat[nameEnd+1:]))[1]
		if filepath.Base(dir) == strconv.Itoa(parent) || ppid == strconv.Itoa(parent) {
			if err := u.add(dir); err != nil {
				return u, err
			}
		}
	}
	return u, nil
}

// add adds the memory and CPU time of the process whose /proc directory is dir.
func (u *usage) add(dir string) error {
	u.processes++
	rollup, err := os.ReadFile(filepath.Join(dir, "smaps_rollup"))
	if err != nil {
		return err
	}
	var pss int
	_, afterLabel, _ := strings.Cut(string(rollup), "\nPss:")
	if _, err := fmt.Sscan(afterLabel, &pss); err != nil {
		return fmt.Errorf("read the memory of %s: %w", dir, err)
	}
	u.pssKB += pss
	threads, err := filepath.Glob(filepath.Join(dir, "task/*/schedstat"))
	if err != nil {
		return err
	}
	for _, path := range threads {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // the thread has ended
		}
		var onCPU time.Duration
		if _, err := fmt.Sscan(string(text), &onCPU); err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		u.cpu += onCPU
	}
	return nil
}
