package jobs

import (
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// Ledger returns the storage of the job layer in the Redis of c.
func Ledger(c *lockclient.Client) *ledger.Ledger {
	return lockclient.Private(private.LockOptions{}).Ledger(c)
}
