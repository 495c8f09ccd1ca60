package majority

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/lockclient"
)

// FailoverWarning says why locks would not survive the primary's host. It returns false if f knows of
// no reason.
func FailoverWarning(f lockclient.Forecast) (api.Warning, bool) {
	if f.Problem == "" {
		return api.Warning{}, false
	}
	outcome := "locks would not return"
	if f.Guessed {
		outcome = "locks might not return"
	}
	return api.Warning{
		Code: warning.RedisNoFailover,
		Text: outcome + " if the host of the Redis primary " + f.Primary + " died: " + f.Problem,
		Fix:  f.Fix,
	}, true
}

// Redundancy reports whether locks would survive the loss of one host, and stay exclusive, given the
// warnings about a Redis that works, and its forecast. known is false if nothing shows the answer, as with one server.
func Redundancy(warnings []api.Warning, f lockclient.Forecast) (redundant, known bool) {
	if describe.Disproves(warnings, warning.RedisRedundant) {
		return false, true
	}
	return f.Survives, f.Survives
}
