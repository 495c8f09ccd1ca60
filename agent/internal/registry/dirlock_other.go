//go:build !unix

package registry

import "io"

func lockDir(string) (io.Closer, error) { return io.NopCloser(nil), nil }
