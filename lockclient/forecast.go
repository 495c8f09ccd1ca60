package lockclient

import (
	"context"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/failover"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// A Forecast says whether locks would return if the host of the primary died now, judging by what the
// Sentinels report. See Config.OnForecast.
//
// If Survives is false and Problem is empty, the answer is unknown. That includes a failover in
// progress, servers that all have one address, and a primary that lacks replicas for a majority,
// which Term shows.
type Forecast struct {
	Primary  string // the address that the Sentinels name; empty if none has answered
	Survives bool
	// Problem says why locks would not return, and Fix what to do about it.
	Problem, Fix string
	// Guessed is true if there is a Problem only in case a Sentinel shares the primary's host under
	// another address, as pods can.
	Guessed bool
	// Missing names each server that does not follow the primary, and says what to do about it.
	Missing []string
	// Conflict is set if the Sentinels name different primaries, or a loopback address. It includes
	// its fix.
	Conflict string
	// Notes say what was not checked, and why.
	Notes []string
}

const (
	// forecastInterval lets a forecast show a change within a minute, because Sentinel needs up to ten
	// seconds to see one.
	forecastInterval = 30 * time.Second
	// firstForecastDelay gives the client time to learn its term.
	firstForecastDelay = 3 * time.Second
)

// forecastLoop calls Config.OnForecast until the client closes.
func (c *Client) forecastLoop() {
	ctx := c.store.lifetime
	for pause := firstForecastDelay; retry.Sleep(ctx, pause); pause = forecastInterval {
		survey := c.store.Survey(ctx)
		term, _ := c.terms.state()
		if ctx.Err() == nil {
			c.cfg.OnForecast(c.judge(survey, term))
		}
	}
}

// examineFailover returns the survey for Examine, which also tries the replicas.
func (c *Client) examineFailover(ctx context.Context) failover.Survey {
	survey := c.store.Survey(ctx)
	keys := script.KeysOf(c.cfg.Prefix, testLock)
	rights := keys.MissingRights(keys.Channel(false, c.id), c.rules())
	if replicas := failover.Promotable(survey); len(replicas) > 0 {
		survey.Trials = c.store.TryReplicas(ctx, replicas, backend.Command(rights))
	}
	survey.Servers = int(c.servers)
	if addrs := failover.Unaccounted(survey); len(addrs) > 0 {
		survey.Strays = c.store.FindStrays(ctx, addrs)
	}
	return survey
}

func (c *Client) judge(survey failover.Survey, term Term) Forecast {
	survey.Servers = int(c.servers)
	survey.Connected = term.Replicas
	v := failover.Judge(survey)
	return Forecast{
		Primary: survey.Primary, Survives: v.Survives, Problem: v.Reason, Fix: v.Fix, Guessed: v.Guessed,
		Missing: v.Missing, Conflict: v.Conflict, Notes: v.Notes,
	}
}
