package registry

import (
	"bytes"
	"errors"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/base/warning"
)

// applyAndStore applies f to a clone of the host, stores the result and publishes it.
// After an error nothing has changed, with one exception: if bestEffort is true, a
// change that cannot be stored still takes effect, and the error is errNotStored.
func (r *Registry) applyAndStore(bestEffort bool, f func(h *hostState) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.host.Load()
	next := old.clone()
	if err := f(next); err != nil {
		return err
	}
	next.evictAbandoned(nil)
	if err := next.validateRecord(); err != nil {
		return err
	}
	next.updateReservedIDs()
	err := r.write(next)
	if err != nil {
		r.noteUnstoredRemovals(old, next, err)
		if !bestEffort && r.needsDisk(old, next) {
			if errors.Is(err, diskqueue.ErrTimeout) { // the rejected change may still reach the file
				r.dirty = true
				r.maintainer.wake.send()
			}
			return err
		}
		r.dirty = true
	}
	r.publish(old, next)
	if bestEffort {
		return err
	}
	return nil
}

// write stores h in the state file.
func (r *Registry) write(h *hostState) error {
	err := r.file.write(h)
	if err == nil {
		r.dirty = false
		clear(r.unstoredRemovals)
		r.hasUnstoredRemovals.Store(false)
	}
	return err
}

// noteUnstoredRemovals records the stored services of old that next lacks. cause is why next could
// not be written.
func (r *Registry) noteUnstoredRemovals(old, next *hostState, cause error) {
	for _, e := range old.services {
		if e.isStored() && next.find(e.Key()) == nil {
			r.unstoredRemovals[e.Key()] = true
			r.hasUnstoredRemovals.Store(true)
			r.logger.Warn("failed to store a deregistration; retrying, but the service will return if the agent restarts first",
				"service", text.Clip(e.Key()), "err", text.OneLine(cause))
		}
	}
}

// needsDisk reports whether the change from old to next must be refused if it cannot be stored. A
// removal is never refused, because an exiting application does not retry. Neither is the return of
// a removed service, or restarting an application would leave it out of rotation.
func (r *Registry) needsDisk(old, next *hostState) bool {
	withoutRemoved := func(h *hostState) []byte {
		rest := h.clone()
		rest.services = slices.DeleteFunc(rest.services, func(e *entry) bool { return r.unstoredRemovals[e.Key()] })
		return r.file.encode(nil, rest)
	}
	return !bytes.Equal(withoutRemoved(old), withoutRemoved(next))
}

// flush retries the write of the state file if the last one failed.
func (r *Registry) flush() (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.dirty {
		return nil
	}
	err = r.write(r.host.Load())
	if err == nil {
		r.logger.Info("the data dir is writable again; all changes are stored")
	}
	return err
}

// StoreWarnings returns a warning for the caller of Register or Deregister, if a change of the
// services has been accepted but not stored. Every such change begins with a removal; see needsDisk.
func (r *Registry) StoreWarnings() []api.Warning {
	if !r.hasUnstoredRemovals.Load() {
		return nil
	}
	return []api.Warning{{
		Code: warning.DataDir, Text: "this change may be lost if the agent restarts now, because it cannot write to data_dir",
		Fix: "`peer status` shows why, and the change is stored once that is fixed",
	}}
}

// WriteIsStuck reports whether a write to the data dir has timed out and is still running.
func (r *Registry) WriteIsStuck() bool {
	return r.file.disk.IsStuck() || r.maintainer.reports.disk.IsStuck()
}
