package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/answers"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
)

// Send broadcasts a user-defined event to all members, or to the members that have all tags in
// r.Tags.
func (ms *membership) Send(_ context.Context, r api.SendRequest) (api.Sent, error) {
	number, err := ms.cluster.Call(r.Name, r.Payload, r.Tags)
	if err != nil {
		return api.Sent{}, sendProblem(err)
	}
	return api.Sent{Schema: api.SchemaSent, ID: fmt.Sprintf("%s.%d", ms.cluster.Self().Instance, number), Name: r.Name}, nil
}

// answersBackend adapts an answers.Exchange, which collects the members' replies to an event, to
// the HTTP endpoint.
type answersBackend struct {
	*answers.Exchange
	requireJoined func() error
}

// Ask sends an event and streams the members' answers to send. It fails until the agent has
// joined the cluster. Before that, the event would address only this member, and seem to have
// succeeded everywhere.
func (b answersBackend) Ask(ctx context.Context, r api.SendRequest, wait time.Duration, send func(...api.Answer) error) error {
	if err := b.requireJoined(); err != nil {
		return err
	}
	if err := b.Exchange.Ask(ctx, r, wait, send); err != nil {
		return sendProblem(err)
	}
	return nil
}

// sendProblem converts the error of sending an event to an *api.Problem, the API's error type.
func sendProblem(err error) error {
	switch {
	case errors.Is(err, cluster.ErrCalls): // the rate limit for events
		return api.KindTooManyEvents.Problem(text.OneLine(err), "wait, or combine several events into one")
	case errors.Is(err, answers.ErrNoMatchingMember):
		return api.KindNoMatch.Problem(text.OneLine(err), "nothing was sent; `peer members` shows the tags")
	}
	return api.KindBadRequest.Problem(text.OneLine(err), "nothing was sent")
}
