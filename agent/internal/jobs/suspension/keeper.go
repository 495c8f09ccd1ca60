package suspension

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	// idlePolls is how many periods of ledger.SuspensionPoll pass between two reads if nothing was suspended within
	// the last day. Otherwise there is a read in each period, so that a lost suspension or resume is back within the
	// three seconds for which even an empty Redis pauses locks. With default settings, a snapshot is at most an hour old.
	idlePolls   = 10
	syncTimeout = 3 * time.Second
	day         = 24 * time.Hour
)

// Config configures a Keeper. All fields are required.
type Config struct {
	Locks    *lockclient.Client
	Keyspace string          // identifies that Redis
	IsAgreed func() bool     // whether the other members are known to use it too
	File     sidefile.Config // without its name and schema
	Node     string
	View     func() *cluster.View
	Declared func(context.Context) (declared.State, error)
}

// storedVersion is the format of suspensions.json. A new version may only add fields, so every release reads every
// version. Version 1 lacks "version" and "node".
const storedVersion = 2

// stored is the content of suspensions.json.
type stored struct {
	Version  int    `json:"version,omitempty"`
	Keyspace string `json:"keyspace,omitempty"`
	Node     string `json:"node,omitempty"` // the member that wrote it; a copied data dir has another one's name
	// Checked is the day on which the records were last compared with Redis.
	Checked time.Time           `json:"checked,omitzero"`
	Records []ledger.Suspension `json:"records,omitempty"`
}

// A Keeper reads and changes the suspensions. It is safe for concurrent use. The methods of a nil Keeper, which an agent
// without Redis has, show no suspension or fail with api.KindNoRedis.
type Keeper struct {
	cfg      Config
	last     atomic.Pointer[reading]
	isMoving atomic.Bool // the file has the records of another Redis
	stop     context.CancelFunc
	done     chan struct{}

	mu      sync.Mutex // orders the changes of last and of file
	file    *sidefile.File[stored]
	checked time.Time // when last came from Redis; zero while it has the records of the file
}

type reading struct {
	State
	began time.Time // by this host's clock
}

// Start reads the copy in the data dir, and begins to compare it with Redis.
func Start(cfg Config) *Keeper {
	cfg.File.Name = "suspensions.json"
	cfg.File.Schema = "peer.suspensions/v1"
	file, saved := sidefile.Open[stored](cfg.File)
	ctx, stop := context.WithCancel(context.Background())
	k := &Keeper{cfg: cfg, file: file, stop: stop, done: make(chan struct{})}
	records := k.usableRecords(saved)
	k.last.Store(&reading{State{Now: time.Now(), Records: records}, time.Now()})
	k.isMoving.Store(saved.Keyspace != cfg.Keyspace && len(records) > 0)
	if !k.IsMoving() {
		jobs.Ledger(cfg.Locks).RememberSuspensions(records)
	}
	go func() {
		defer close(k.done)
		k.move(ctx, records)
		k.poll(ctx)
	}()
	return k
}

// usableRecords returns the saved records, unless they may be out of date or belong to another cluster.
func (k *Keeper) usableRecords(saved stored) []ledger.Suspension {
	var reason string
	switch {
	case time.Since(saved.Checked) > ledger.SuspensionRetention-day: // the resumes that overrule them may have been dropped
		reason = "this host has not reached Redis for too long"
	case saved.Keyspace != k.cfg.Keyspace && saved.Node != k.cfg.Node:
		reason = "it is from another Redis, and the data dir may have been copied from another host"
	default:
		return saved.Records
	}
	for _, r := range saved.Records {
		k.logDropped(r, reason)
	}
	return nil
}

func (k *Keeper) logDropped(r ledger.Suspension, reason string) {
	if r.InForce(time.Now()) {
		k.cfg.File.Logger.Warn("dropped a stored suspension", "name", r.Name, "reason", reason, "fix", "if you still need it, run `peer suspend` again")
	}
}

// Stop stops the Keeper's goroutine, waits for it, and stores the last changes.
func (k *Keeper) Stop() {
	k.stop()
	<-k.done
	k.mu.Lock()
	defer k.mu.Unlock()
	k.store()
}

func (k *Keeper) poll(ctx context.Context) {
	for polls := 1; retry.Sleep(ctx, ledger.SuspensionPoll); polls++ {
		if polls%idlePolls == 0 || k.Known().wasSuspendedWithin(day) {
			_, _ = k.Sync(ctx) // the status reports an outage
		}
	}
}

// Known returns the state as of the last read, at the present time.
func (k *Keeper) Known() State {
	if k == nil {
		return State{}
	}
	last := k.last.Load()
	return State{Now: last.Now.Add(time.Since(last.began)), Records: last.Records}
}

// Sync merges the suspensions in Redis with the remembered ones, stores the result in both places, and returns it. If
// Redis fails, it returns Known with the error.
func (k *Keeper) Sync(ctx context.Context) (State, error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	began := time.Now()
	records, now, err := jobs.Ledger(k.cfg.Locks).Suspensions(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	defer k.store()
	if err != nil {
		return k.Known(), err
	}
	state := State{Now: now, Records: records}
	if !began.Before(k.last.Load().began) { // or else a later read has overtaken this one
		k.last.Store(&reading{state, began})
		k.checked = began
	}
	return state, nil
}

// add puts a record that Redis has just stored into the known state. The next Sync writes it to the data dir, so that many
// changes share one write.
func (k *Keeper) add(s ledger.Suspension, now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.checked = time.Now()
	k.last.Store(&reading{State{Now: now, Records: k.Known().with(s)}, k.checked})
}

// store writes the known records to the data dir, unless they may be another cluster's. The caller holds mu.
func (k *Keeper) store() {
	if k.checked.IsZero() || k.IsMoving() || !k.cfg.IsAgreed() {
		return
	}
	var content stored
	if records := k.Known().Records; len(records) > 0 {
		content = stored{
			Version: storedVersion, Keyspace: k.cfg.Keyspace, Node: k.cfg.Node, Checked: k.checked.UTC().Truncate(day), Records: slices.Clip(records),
		}
	}
	_, _ = k.file.Store(content) // the status warns about a data dir that cannot be written
}
