//go:build unix

package elect

import (
	"context"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/base/retry"
)

// firstAnswerWait is how long a candidate that needs no agent delays its start for one that does not respond.
const firstAnswerWait = time.Second

// agentSearchBackoff paces the attempts to reach an agent, which may start later or never.
var agentSearchBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: 3 * time.Second}

// An optionalCampaign is the elector.Announcer of a candidate that needs no agent. Its view is empty until
// an agent has accepted the candidate.
type optionalCampaign struct {
	changed chan struct{}
	cancel  context.CancelFunc
	done    chan struct{}

	mu       sync.Mutex
	campaign *api.Campaign // nil until an agent has accepted the candidate
	err      error         // why campaign is nil
	owned    []api.Owned
	state    api.CandidateState
}

// startOptionalCampaign returns after the first attempt, so that a candidate on a drained host knows of the
// drain before it asks for the lock.
func startOptionalCampaign(ctx context.Context, connector locker.Connector, name string, candidacy api.Candidacy) *optionalCampaign {
	c := &optionalCampaign{changed: make(chan struct{}, 1), done: make(chan struct{})}
	ctx, c.cancel = context.WithCancel(ctx)
	go func() {
		defer close(c.done)
		for failures := 0; ; failures++ {
			campaign, err := stand(ctx, connector, name, candidacy)
			c.adopt(campaign, err)
			if err == nil {
				c.relayChanges(ctx, campaign)
				return
			}
			if !retry.Sleep(ctx, agentSearchBackoff.Jittered(failures)) {
				return
			}
		}
	}()
	select {
	case <-c.changed:
		c.signalChange()
	case <-time.After(firstAnswerWait):
	}
	return c
}

func stand(ctx context.Context, connector locker.Connector, name string, candidacy api.Candidacy) (*api.Campaign, error) {
	client, err := connector.Client()
	if err != nil {
		return nil, err
	}
	campaign, err := client.Stand(ctx, name, candidacy)
	if err != nil {
		client.Close()
	}
	return campaign, err
}

// adopt records the result of an attempt. The candidate may be leading already.
func (c *optionalCampaign) adopt(campaign *api.Campaign, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.campaign = campaign
	c.err = err
	if campaign != nil {
		campaign.Announce(c.owned, c.state)
	}
	c.signalChange()
}

func (c *optionalCampaign) relayChanges(ctx context.Context, campaign *api.Campaign) {
	defer campaign.Close()
	for {
		select {
		case <-campaign.Changed():
			c.signalChange()
		case <-ctx.Done():
			return
		}
	}
}

func (c *optionalCampaign) signalChange() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

func (c *optionalCampaign) Changed() <-chan struct{} { return c.changed }

func (c *optionalCampaign) Election() api.Election {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.campaign == nil {
		return api.Election{}
	}
	return c.campaign.Election()
}

func (c *optionalCampaign) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.campaign == nil {
		return c.err
	}
	return c.campaign.Err()
}

func (c *optionalCampaign) Announce(owned []api.Owned, state api.CandidateState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owned = owned
	c.state = state
	if c.campaign != nil {
		c.campaign.Announce(owned, state)
	}
}

// Close does not wait for the agent to confirm, because no traffic depends on the announcement.
func (c *optionalCampaign) Close() {
	c.cancel()
	<-c.done
}
