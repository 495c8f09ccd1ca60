package lifecycle

import (
	"os"
	"runtime/debug"
)

// LimitMemory makes the garbage collector aim for 80% of containerLimit, unless the user has set
// GOMEMLIMIT. The rest is for what Go does not count: the executable, and the kernel's memory for
// sockets. The setting applies to the whole process, so package agent leaves it to the program.
func LimitMemory(containerLimit int64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(containerLimit / 5 * 4)
	}
}
