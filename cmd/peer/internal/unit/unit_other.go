//go:build !linux

package unit

import (
	"context"

	"github.com/peerhq/peer/agent"
)

// Problems returns nothing: this system has no systemd.
func Problems(context.Context, agent.Effective, bool) []string { return nil }

// RedisWithoutSwitch returns "": this system has no systemd.
func RedisWithoutSwitch(context.Context) string { return "" }
