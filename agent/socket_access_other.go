//go:build !unix

package agent

// groupMayEnter is always true, because this system has no modes for groups.
func groupMayEnter(string, int) bool { return true }
