package agent

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster"
)

// keepAgain is the wait before the registry's file is written again after an error, such as
// a full disk.
const keepAgain = 30 * time.Second

// announcer announces this host's tags, services and drain to the cluster when they have
// changed, and has the registry store what it could not store at once. Only its goroutine
// does so, so that announcements keep their order.
type announcer struct {
	registry *registry
	cluster  *cluster.Cluster
	logger   hclog.Logger
	kick     chan struct{}
	end      chan struct{}
	ended    chan struct{}
	once     sync.Once
}

func newAnnouncer(r *registry, c *cluster.Cluster, logger hclog.Logger) *announcer {
	a := &announcer{registry: r, cluster: c, logger: logger, kick: make(chan struct{}, 1), end: make(chan struct{}), ended: make(chan struct{})}
	r.callKeep = a.changed
	return a
}

// changed requests an announcement. It does not block.
func (a *announcer) changed() {
	select {
	case a.kick <- struct{}{}:
	default:
	}
}

func (a *announcer) run() {
	defer close(a.ended)
	for {
		var again <-chan time.Time
		if err := a.registry.keep(); errors.Is(err, errDiskHangs) {
			again = time.After(time.Second) // the late write may bring what was refused
		} else if err != nil {
			again = time.After(keepAgain)
		}
		select {
		case <-a.end:
			_ = a.registry.keep() // reported with the change
			return
		case <-again:
			continue
		case <-a.kick:
		}
		if err := a.tell(a.registry.announcement()); err != nil {
			a.logger.Warn("announce this host", "err", err)
		}
	}
}

// tell announces the parts of n that have changed.
func (a *announcer) tell(n announcement) error {
	var errs []error
	self := a.cluster.Self()
	if n.draining != self.Draining || n.reason != self.DrainReason {
		errs = append(errs, a.cluster.SetDraining(n.draining, n.reason))
	}
	// New tags may need the room that services give up, and the other way round.
	tagsWait := !maps.Equal(n.tags, self.Tags) && a.cluster.SetTags(n.tags) != nil
	if !reflect.DeepEqual(n.services, orNone(self.Services)) {
		errs = append(errs, a.cluster.SetServices(n.services))
	}
	if tagsWait {
		errs = append(errs, a.cluster.SetTags(n.tags))
	}
	return errors.Join(errs...)
}

func (a *announcer) close() {
	a.once.Do(func() { close(a.end) })
	<-a.ended
}

// shown waits until this agent's own View has what the registry announces, so that a
// client can read a service right after it has registered it. It waits at most 2 s.
func (a *announcer) shown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for {
		index := a.cluster.View().Index
		n, self := a.registry.announcement(), a.cluster.Self()
		if n.draining == self.Draining && n.reason == self.DrainReason && maps.Equal(n.tags, self.Tags) && reflect.DeepEqual(n.services, orNone(self.Services)) {
			return nil
		}
		if err := a.cluster.Changed(ctx, index); err != nil {
			return err
		}
	}
}

func orNone(s []cluster.Service) []cluster.Service {
	if s == nil {
		return []cluster.Service{}
	}
	return s
}
