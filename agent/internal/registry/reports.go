package registry

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/checks"
)

// A service with a TTL check reports its own health, and each report is valid for the TTL. The
// latest reports are stored in reports.json, so that they stay valid across a restart. The file is
// written when a health status changes and when the agent stops. A report that repeats the current
// status is written at most once per reportsWriteInterval. So after a crash the stored report may
// be older than the last one received, and the check may expire up to that interval too early, but
// never too late. If the file cannot be read, it is ignored, and the checks start without reports.
// A reboot has stopped the services, so only critical reports outlast it.
const (
	reportsFileName      = "reports.json"
	schemaReports        = "peer.ttl-reports/v1"
	reportsVersion       = 2
	reportsWriteInterval = 30 * time.Second
)

// storedReports is the content of reports.json. A new version may only add fields, so every release
// reads every version, and a rollback keeps the reports. Version 1 lacks "version" and "boot".
type storedReports struct {
	Schema  string      `json:"schema"`
	Version int         `json:"version"`
	Node    string      `json:"node"`           // the name of the member that wrote the file
	Boot    string      `json:"boot,omitempty"` // the kernel's boot id, if the system has one
	Reports []ttlReport `json:"reports"`
}

// ttlReport is the last health report that a service sent for one of its TTL checks.
type ttlReport struct {
	ServiceKey  string    `json:"id"` // the service's instance id, or its name if it has no id
	ServiceName string    `json:"name"`
	CheckIndex  int       `json:"check"` // the check's index in the service
	Health      string    `json:"health"`
	Output      string    `json:"output,omitempty"`
	At          time.Time `json:"at"` // when the report was received
}

// reportFile reads and writes reports.json. It needs no lock: while the registry runs, only
// its maintainer goroutine uses the reportFile.
type reportFile struct {
	stored      []ttlReport     // the reports that the file contains
	lastAttempt time.Time       // when the last write ended
	lastFailed  bool            // the last write failed
	disk        diskqueue.Queue // runs writes with a timeout, in case the disk hangs
}

// restore passes the stored reports to the checks of the services that still exist.
func (f *reportFile) restore(r *Registry) {
	if r.cfg.DataDir == "" {
		return
	}
	var doc storedReports
	data, err := r.cfg.FS.ReadFile(filepath.Join(r.cfg.DataDir, reportsFileName))
	if err != nil || json.Unmarshal(data, &doc) != nil || doc.Schema != schemaReports || doc.Node != r.cfg.Node {
		return
	}
	f.stored = doc.Reports
	rebooted := doc.Boot != "" && doc.Boot != r.cfg.kernelBoot
	for _, p := range doc.Reports {
		if rebooted && p.Health != checks.Critical {
			continue
		}
		if e := r.host.Load().find(p.ServiceKey); e != nil && e.Name == p.ServiceName && p.CheckIndex >= 0 && isHealth(p.Health) {
			r.checks.Restore(p.ServiceKey, p.CheckIndex, p.Health, p.Output, p.At)
		}
	}
}

// store writes the file if a write is due or, with force, if any report has changed. It
// returns the time until it should be called again.
func (f *reportFile) store(r *Registry, force bool) time.Duration {
	var current []ttlReport
	for _, e := range r.host.Load().services {
		for i, st := range r.checks.Statuses(e.Key()) {
			if e.hold == nil && st.Kind == "ttl" && !st.Checked.IsZero() {
				current = append(current, ttlReport{e.Key(), e.Name, i, st.Health, st.Output, st.Checked})
			}
		}
	}
	if r.cfg.DataDir == "" || len(current)+len(f.stored) == 0 {
		return nothingDue
	}
	if slices.Equal(current, f.stored) {
		return reportsWriteInterval
	}
	onlyRenewed := slices.EqualFunc(current, f.stored, func(a, b ttlReport) bool {
		return a.ServiceKey == b.ServiceKey && a.ServiceName == b.ServiceName && a.CheckIndex == b.CheckIndex && a.Health == b.Health
	})
	canWait := onlyRenewed || f.lastFailed
	if wait := reportsWriteInterval - time.Since(f.lastAttempt); !force && wait > 0 && canWait {
		return wait
	}
	doc := storedReports{schemaReports, reportsVersion, r.cfg.Node, r.cfg.kernelBoot, slices.Clone(current)}
	for i, p := range current { // recompute each time from its age, in case the wall clock was set
		doc.Reports[i].At = time.Now().Add(-time.Since(p.At)).UTC()
	}
	data, _ := json.Marshal(doc) // cannot fail: strings, integers and recent times
	err := f.disk.Do(diskqueue.Timeout, func() error { return r.cfg.FS.WriteFile(filepath.Join(r.cfg.DataDir, reportsFileName), data) })
	if err == nil {
		f.stored = current
	} else if !f.lastFailed {
		r.logger.Warn("failed to store the reports of ttl checks; a restart may lose them", "err", text.OneLine(err))
	}
	f.lastAttempt = time.Now()
	f.lastFailed = err != nil
	return reportsWriteInterval
}
