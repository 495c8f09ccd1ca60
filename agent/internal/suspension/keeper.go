package suspension

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

const (
	// idlePolls is how many periods of private.SuspensionPoll pass between two reads while nothing is suspended. Otherwise
	// there is a read in each period, so that a lost record is back within the three seconds for which even an empty
	// Redis pauses locks.
	idlePolls   = 10
	syncTimeout = 3 * time.Second
	day         = 24 * time.Hour
)

// Config configures a Keeper. All fields are required.
type Config struct {
	Locks    *lockclient.Client
	Keyspace string          // identifies that Redis; a copy of another one's suspensions is discarded
	File     sidefile.Config // without its name and schema
	Node     string
	View     func() *cluster.View
}

// stored is the content of suspensions.json.
type stored struct {
	Keyspace string `json:"keyspace,omitempty"`
	// Checked is the day on which the records were last compared with Redis.
	Checked time.Time            `json:"checked,omitzero"`
	Records []private.Suspension `json:"records,omitempty"`
}

// A Keeper reads and changes the suspensions. It is safe for concurrent use. The methods of a nil Keeper, which an agent
// without Redis has, show no suspension or fail with api.KindNoRedis.
type Keeper struct {
	cfg  Config
	last atomic.Pointer[reading]
	stop context.CancelFunc
	done chan struct{}

	mu   sync.Mutex // orders the changes of last and of file
	file *sidefile.File[stored]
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
	// After a longer absence, the resumes that overrule these records may have been dropped.
	if saved.Keyspace != cfg.Keyspace || time.Since(saved.Checked) > private.SuspensionRetention-day {
		saved = stored{}
	}
	lockclient.Private(private.LockOptions{}).RememberSuspensions(cfg.Locks, saved.Records)
	ctx, stop := context.WithCancel(context.Background())
	k := &Keeper{cfg: cfg, file: file, stop: stop, done: make(chan struct{})}
	k.last.Store(&reading{State{Now: time.Now(), Records: saved.Records}, time.Now()})
	go k.run(ctx)
	return k
}

// Stop stops the Keeper's goroutine and waits for it.
func (k *Keeper) Stop() {
	k.stop()
	<-k.done
}

func (k *Keeper) run(ctx context.Context) {
	defer close(k.done)
	for polls := 1; retry.Sleep(ctx, private.SuspensionPoll); polls++ {
		if polls%idlePolls == 0 || len(k.Known().InForce()) > 0 {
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
	records, now, err := lockclient.Private(private.LockOptions{}).Suspensions(ctx, k.cfg.Locks)
	if err != nil {
		return k.Known(), err
	}
	state := State{Now: now, Records: records}
	k.mu.Lock()
	defer k.mu.Unlock()
	if began.Before(k.last.Load().began) { // a later read has overtaken this one
		return state, nil
	}
	k.last.Store(&reading{state, began})
	var copied stored
	if len(records) > 0 {
		copied = stored{Keyspace: k.cfg.Keyspace, Checked: began.UTC().Truncate(day), Records: slices.Clip(records)}
	}
	_, _ = k.file.Store(copied) // the status warns about a data dir that cannot be written
	return state, nil
}
