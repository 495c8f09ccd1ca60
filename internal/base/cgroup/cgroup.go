// Package cgroup reads the memory limit of the container that this process runs in.
//
// It looks only at the root of the cgroup file system, which inside a container is the container's own
// cgroup. It does not find the limit of a systemd unit.
package cgroup

import (
	"io/fs"
	"math"
	"os"
	"strconv"
	"strings"
)

// MemoryLimit returns the limit in bytes. Without a limit, the result is at or near math.MaxInt64.
func MemoryLimit() int64 { return memoryLimit(os.DirFS("/sys/fs/cgroup")) }

func memoryLimit(cgroups fs.FS) int64 {
	for _, name := range []string{"memory.max", "memory/memory.limit_in_bytes"} { // cgroup v2, v1
		text, _ := fs.ReadFile(cgroups, name)
		if limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
			return limit
		}
	}
	return math.MaxInt64
}
