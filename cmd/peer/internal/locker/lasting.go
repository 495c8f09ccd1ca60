//go:build unix

package locker

import (
	"sync/atomic"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// Lasting returns connector for a process that runs for long. Each new client of the agent reads the
// settings and the credentials again. Once that has worked, a failure counts as an outage rather than
// as a wrong configuration, because someone may just be replacing one of those files.
func Lasting(connector Connector) Connector { return &lastingConnector{Connector: connector} }

type lastingConnector struct {
	Connector
	worked atomic.Bool
}

func (c *lastingConnector) Client(opts ...api.Option) (*api.Client, error) {
	client, err := c.Connector.Client(opts...)
	if err == nil {
		c.worked.Store(true)
	} else if c.worked.Load() {
		err = exit.WithCode(exit.Unavailable, SettingsGoneError{err})
	}
	return client, err
}

// A SettingsGoneError means that settings or credentials can no longer be read.
type SettingsGoneError struct{ error }

func (e SettingsGoneError) Unwrap() error { return e.error }
