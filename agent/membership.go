package agent

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/answers"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/feed"
	"github.com/peerhq/peer/agent/internal/outlier"
	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/cluster"
)

// membership owns this agent's gossip membership and the components that derive from
// the cluster's View: the service catalog, the event feed, answers to events, and
// outlier detection.
type membership struct {
	cfg     *Config
	logger  hclog.Logger
	started time.Time
	phase   atomic.Value // api.Phase
	joined  atomic.Bool  // requireJoined has succeeded once

	// The start method sets the following fields.
	registry *registry.Registry // the source of this host's announcement
	cluster  *cluster.Cluster
	resolver *election.Resolver
	catalog  *catalog.Catalog
	feed     *feed.Feed
	answers  *answers.Exchange
	outliers *outlier.Detector
}

// start starts gossip with the announcement of r. report returns this agent's report
// when another member runs a diagnosis.
func (n *membership) start(cc cluster.Config, r *registry.Registry, report func() []byte) (err error) {
	own := r.Announcement()
	cc.Tags = own.Tags
	cc.Services = own.Services
	cc.Draining = own.Draining
	cc.DrainReason = own.Reason
	cc.Logger = n.logger.Named("gossip")
	cc.Report = report
	cc.Answers = true
	ready := make(chan struct{}) // closed when the fields are set
	cc.OnTold = func(from cluster.Instance, body []byte) {
		select {
		case <-ready:
			n.receive(from, body)
		default:
		}
	}
	cc.OnEvent = func(e cluster.Event, _ *cluster.View) {
		<-ready
		n.resolver.View() // the Resolver must see every change of the cluster
		out := feed.FromClusterEvent(e)
		n.answers.HandleEvent(e, out)
		if out.Text != "" {
			n.feed.Add(out)
		}
	}
	n.cluster, err = cluster.Start(cc)
	if err != nil {
		if _, listens := errors.AsType[*net.OpError](err); listens {
			return config.Wrong("bind", err)
		}
		return err
	}
	n.registry = r
	n.feed = feed.New(n.cluster.Self().Instance.String(), feed.DefaultCapacity, n.cfg.Seams.Now)
	n.resolver = election.NewResolver(n.cluster.View)
	n.answers = answers.New(n.cluster)
	n.catalog = catalog.New(catalog.Config{
		View: n.view, WaitForChange: n.cluster.Changed, CheckSettled: n.requireJoined,
		Name: n.cfg.Name, ZoneTag: n.cfg.ZoneTag, LocalZone: func() string { return r.Tag(n.cfg.ZoneTag) },
		LocalService: r.LocalDetails, OnReport: func(e *catalog.Endpoint, ok bool) { n.outliers.RecordOutcome(e, ok) }, Now: n.cfg.Seams.Now,
	})
	n.outliers = outlier.New(outlier.Config{Cluster: n.cluster, State: n.catalog.State, SetEjected: r.SetFailing, Logger: n.logger})
	close(ready)
	return nil
}

func (n *membership) stop(ctx context.Context) error {
	err := n.cluster.Leave(ctx)
	n.phase.Store(api.PhaseLeft)
	n.feed.Close()
	defer n.answers.Close()
	return errors.Join(err, n.cluster.Close())
}

func (n *membership) kill() {
	n.feed.Close()
	_ = n.cluster.Close()
	n.answers.Close()
}

// receive dispatches a direct message from another member to the component that it is
// for.
func (n *membership) receive(from cluster.Instance, body []byte) {
	if !n.answers.HandleMessage(from, body) {
		n.outliers.Receive(from, body)
	}
}

// view returns the View for service queries: with this host's pending changes, and
// without superseded election claims.
func (n *membership) view() *cluster.View {
	n.registry.Sync()
	return n.resolver.View()
}

func (n *membership) addr() string { return n.cluster.Self().Addr.String() }

// Live returns why this process should be restarted, or nil.
func (n *membership) Live() error { return n.cluster.Live() }

// startedAt returns the time of this agent's start according to the current wall clock,
// because many hosts set their clock shortly after boot. Truncating to seconds keeps
// the result stable between calls.
func (n *membership) startedAt() time.Time {
	return n.cfg.Seams.Now().Add(-time.Since(n.started)).UTC().Truncate(time.Second)
}

// checkGossip returns the readiness check for gossip.
func (n *membership) checkGossip(cs cluster.Stats) api.Check {
	c := api.Check{Name: "gossip", Status: api.CheckWarn}
	switch phase := n.phase.Load().(api.Phase); {
	case phase != api.PhaseAlive:
		c.Status = api.CheckFail
		c.Text = describePhase(phase)
	case cs.CutOff:
		c.Text = "no partner answers: this member is cut off, or the last one"
	case cs.UDPBlocked:
		c.Text = "degraded: members answer by TCP but none by UDP"
	default:
		c.Status = api.CheckPass
		c.Text = "gossip is up at " + n.addr()
	}
	return c
}
