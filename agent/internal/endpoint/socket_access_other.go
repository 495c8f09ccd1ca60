//go:build !unix

package endpoint

// groupMayEnter is always true, because this system has no modes for groups.
func groupMayEnter(string, int) bool { return true }
