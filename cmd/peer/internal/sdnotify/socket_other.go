//go:build !linux

package sdnotify

import "errors"

// Only Linux has systemd.
const supported = false

type relaySocket struct{ addr string }

func listen() (*relaySocket, error)            { return nil, errors.ErrUnsupported }
func send(string, string, []int) error         { return errors.ErrUnsupported }
func (*relaySocket) serve(func(string, []int)) {}
func (*relaySocket) close()                    {}
