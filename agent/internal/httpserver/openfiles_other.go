//go:build !unix

package httpserver

import "math"

// openFileLimit returns a large number: this system has no such limit for sockets.
func openFileLimit() int { return math.MaxInt32 }
