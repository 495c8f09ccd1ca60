package lockclient

import (
	"context"
	"slices"
	"time"

	"github.com/peerhq/peer/lockclient/internal/script"
)

// expiryMargin keeps a name that expires by itself from being taken for lost, even if the clocks differ by hours.
const expiryMargin = 24 * time.Hour

// WatchedSummaries returns the summaries of the periodic jobs and the elections. If Redis has lost some that the last
// call found, it first puts their names back, without any runs, so that every agent can report them.
func (privateCalls) WatchedSummaries(ctx context.Context, c *Client) ([]RunSummary, error) {
	before := c.watched.Load()
	summaries, groups, err := c.readWatched(ctx)
	if err != nil {
		return nil, err
	}
	if missing := missingGroups(before, summaries); len(missing) > 0 {
		if _, err := c.evalStrings(ctx, script.HistoryOf(c.cfg.Prefix).Expect(missing)); err != nil {
			return summaries, nil // the next call tries again
		}
		if summaries, groups, err = c.readWatched(ctx); err != nil {
			return nil, err
		}
	}
	c.watched.Store(&groups)
	return summaries, nil
}

// WatchedKind returns the kind of the periodic job or the election name, or "" if it has no summary as such.
func (privateCalls) WatchedKind(ctx context.Context, c *Client, name string) (RunKind, error) {
	summaries, _, err := c.readSummaries(ctx, name)
	if len(summaries) == 0 || !summaries[0].isWatched() {
		return "", err
	}
	return summaries[0].Kind, err
}

func (s RunSummary) isWatched() bool { return s.Kind != KindJob && s.Kind != KindSlots }

// readWatched also returns the groups that are worth remembering.
func (c *Client) readWatched(ctx context.Context) (watched []RunSummary, groups []script.Group, err error) {
	all, expires, err := c.readSummaries(ctx, "")
	for i, s := range all {
		if !s.isWatched() {
			continue
		}
		watched = append(watched, s)
		group := script.Group{Name: s.Name, Lock: s.Name, Kind: string(s.Kind)}
		if s.Kind == KindShard {
			group.Lock += "/0"
		}
		if time.Until(expires[i]) > expiryMargin {
			groups = append(groups, group)
		}
	}
	return watched, groups, err
}

func missingGroups(before *[]script.Group, summaries []RunSummary) []script.Group {
	if before == nil {
		return nil
	}
	isListed := map[string]bool{}
	for _, s := range summaries {
		isListed[s.Name] = true
	}
	return slices.DeleteFunc(slices.Clone(*before), func(g script.Group) bool { return isListed[g.Name] })
}
