package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/elector"
	"github.com/peerhq/peer/internal/retry"
	"github.com/peerhq/peer/lockclient"
)

// An AgentPublisher inspects locks and publishes entries through the agent of this host. An entry
// is a short text that a candidate of an election publishes by holding a shared lock.
type AgentPublisher struct {
	connector Connector
	postTTL   time.Duration
}

// NewAgentPublisher returns an AgentPublisher for a candidate whose locks have the time to live
// ttl. Its entries expire later than those locks.
func NewAgentPublisher(connector Connector, ttl time.Duration) AgentPublisher {
	return AgentPublisher{connector: connector, postTTL: elector.PostTTL(ttl)}
}

// Inspect returns the holders and waiters of the lock name.
func (a AgentPublisher) Inspect(ctx context.Context, name string) (api.Lock, error) {
	client, err := a.connector.Client()
	if err != nil {
		return api.Lock{}, err
	}
	defer client.Close()
	lock, err := client.Lock(ctx, name)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Kind() == api.KindNoLock {
		return api.Lock{Name: name}, nil
	}
	return lock, err
}

// Post publishes text as an entry on the shared lock name. The entry is a lease that this process
// renews, not a lock tied to a connection: the agent would release such a lock as soon as this
// process dies, while its COMMANDs may still be stopping. The lease also survives a restart of the
// agent.
func (a AgentPublisher) Post(ctx context.Context, name, _, text string, slots int) (elector.Lock, error) {
	client, err := a.connector.Client(api.WithDialer(new(leaseDialer).dial))
	if err != nil {
		return nil, err
	}
	lease, err := client.Acquire(ctx, name, api.LockOptions{TTL: a.postTTL, Command: text, Slots: slots, Shared: slots == 0, Resumable: true})
	if err != nil {
		client.Close()
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Kind() == api.KindSlotsDiffer {
			return nil, fmt.Errorf("%w: %w", elector.ErrSlotsDiffer, err)
		}
		return nil, err
	}
	post := &agentPost{client: client, lease: lease, lost: make(chan struct{}), ended: make(chan struct{})}
	post.ctx, post.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	go post.renew(a.postTTL)
	return post, nil
}

// An agentPost is the lease of an entry. It implements elector.Lock, and one goroutine renews it.
type agentPost struct {
	client *api.Client
	lease  api.Lease       // the lease as first granted; renewals do not update it
	ctx    context.Context // cancelled when the lease is lost or released
	cancel context.CancelCauseFunc
	lost   chan struct{} // closed when the lease is lost
	ended  chan struct{} // closed when the goroutine has ended
}

// renew renews the lease every third of ttl, and sooner after an error, until the lease is lost or
// released.
func (p *agentPost) renew(ttl time.Duration) {
	defer close(p.ended)
	deadline := p.lease.Deadline
	pause := ttl / 3
	for retry.Sleep(p.ctx, pause) {
		ctx, cancel := context.WithDeadline(p.ctx, deadline)
		renewed, err := p.client.Renew(ctx, p.lease)
		cancel()
		problem, answered := errors.AsType[*api.Problem](err)
		gone := answered && (problem.Kind() == api.KindLockLost || problem.Kind() == api.KindNoLease)
		switch {
		case err == nil:
			deadline = renewed.Deadline
			pause = ttl / 3
		case p.ctx.Err() != nil:
		case gone || !time.Now().Before(deadline):
			p.cancel(err)
			close(p.lost)
		default:
			pause = min(ttl/10, time.Until(deadline))
		}
	}
}

func (p *agentPost) Fence() uint64 { return p.lease.Fence }

func (p *agentPost) Lost() <-chan struct{} { return p.lost }

func (p *agentPost) Err() error { return context.Cause(p.ctx) }

func (p *agentPost) Release(ctx context.Context) error {
	defer p.client.Close()
	p.cancel(lockclient.ErrReleased)
	<-p.ended
	return p.client.Release(ctx, p.lease)
}
