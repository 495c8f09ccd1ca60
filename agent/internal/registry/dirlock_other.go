//go:build !unix

package registry

import "io"

// lockDir does nothing: on this system the data dir is not protected against a second
// agent.
func lockDir(string) (io.Closer, error) { return io.NopCloser(nil), nil }
