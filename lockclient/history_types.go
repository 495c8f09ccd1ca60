package lockclient

import (
	"time"

	"github.com/peerhq/peer/internal/ledger"
)

// A RunKind is the type of work that runs under a lock. A run is one execution of such work.
type RunKind string

// The kinds of runs.
const (
	KindJob      RunKind = "job"      // work that ends
	KindPeriodic RunKind = "periodic" // a job that is expected again and again
	KindLeader   RunKind = "leader"   // the leader of an election
	KindShard    RunKind = "shard"    // the owner of shard i, whose lock is named ELECTION/i
	KindSlots    RunKind = "slots"    // a holder of a semaphore; changes of holder are not counted
)

// A RunOutcome says how a run has ended.
type RunOutcome string

// The outcomes of a run. A holder cannot report RunVanished.
const (
	RunRunning  RunOutcome = "running"
	RunExited   RunOutcome = "exited"   // it ended by itself, with an exit code
	RunYielded  RunOutcome = "yielded"  // it was stopped on purpose
	RunLost     RunOutcome = "lost"     // it was stopped because its lock was lost
	RunVanished RunOutcome = "vanished" // its lock is no longer held, and no end was reported
)

// A StopCause says what stopped a run, where that decides whether the agents report a problem.
type StopCause string

// The causes of a stop. Most runs have none.
const (
	StopInterrupt StopCause = "interrupt" // Ctrl-C; an election that ends this way is no longer expected
	StopSignal    StopCause = "signal"    // another request to stop, such as SIGTERM; the exit is not a crash
	StopHung      StopCause = "hung"      // the health check kept failing, which counts as a crash
)

// A ForcedStop says which work was cut short at the end of a run. It does not affect whether the run
// counts as a success.
type ForcedStop string

// The kinds of forced stops. Most runs have none.
const (
	ForcedKill       ForcedStop = "killed"     // the command or one of its processes did not stop in time, and got SIGKILL
	ForcedBackground ForcedStop = "background" // the command exited, and its background processes were stopped
)

// A RunReport describes a run. The holder of the lock sends it at the run's start, and again at its
// end. It has durations instead of times, so that all times in the history come from the clock of
// Redis.
type RunReport struct {
	Name   string // name of the lock
	Fence  uint64
	Number uint64  // distinguishes runs with the same Fence; later ones are higher
	Kind   RunKind // default: KindJob
	Node   string  // default: Config.Node

	Age      time.Duration // time since the run began
	Lasted   time.Duration // duration of the run, if it has ended
	Outcome  RunOutcome    // default: RunRunning
	ExitCode int           // exit code for RunExited: 0 to 255, where 0 is success
	Reason   string        // human-readable text; the first 200 bytes are kept

	// StopCause is set if a signal or a failing health check ended the run.
	StopCause StopCause

	// Expect is the time after this run's start at which the next one is overdue, or ExpectNever.
	// A time makes a job periodic. By default the last stated expectation stays in force, and
	// without one the agents guess it from earlier runs.
	Expect time.Duration
	// Schedule is opaque text with which `peer lock` records how it has worked out Expect. Other
	// programs leave it empty. It is dropped if it has control characters or over 1,000 bytes.
	Schedule string

	// ForcedStop is set if the command was killed, or if its background processes were stopped.
	ForcedStop ForcedStop
	// Role is RoleWork if the run only excludes a job or an election with this name. It is then listed, but does
	// not count as a run of that work. By default it counts.
	Role Role
}

// ExpectNever as RunReport.Expect marks a job that runs on demand. It is reported neither as
// overdue nor as failed.
const ExpectNever = ledger.ExpectNever

// ErrBadReport means that a field of a RunReport has a value that is not allowed.
var ErrBadReport = ledger.ErrBadReport

// A Run is one recorded execution of work under a lock, see RecordRun. Its times come from the
// clock of Redis.
type Run struct {
	Name     string // name of the lock
	Node     string
	Fence    uint64
	Started  time.Time
	Ended    time.Time // zero if the outcome is RunRunning or RunVanished
	Outcome  RunOutcome
	ExitCode int // set if the outcome is RunExited
	Reason   string
	Expect   time.Duration // as in RunReport

	// StopCause is as in RunReport.
	StopCause StopCause
	// ForcedStop is as in RunReport.
	ForcedStop ForcedStop
	// Maintenance is set if the run had RoleWork, under the lock of a job or an election that was watched.
	Maintenance bool
	// ForgottenAs is set if ForgetSummary was called while this was the newest run of its lock. It is the
	// Kind that the summary had.
	ForgottenAs RunKind

	// KeptExpect and Schedule are the Expect and the Schedule of the last run, up to this one, that
	// stated an Expect. ForgetSummary clears them.
	KeptExpect time.Duration
	Schedule   string
}

// A HistoryQuery selects runs. The zero value selects the newest of all names.
type HistoryQuery struct {
	Name    string // name of a lock; also selects NAME/0, NAME/1 and so on
	Limit   int    // maximum number of runs; default 1,000
	PerName int    // maximum number of runs of each lock; default: all
}

// A RunSummary sums up the runs of one lock. For a sharded election, which has a lock NAME/i for
// each shard, it covers all those locks.
type RunSummary struct {
	Name         string
	Kind         RunKind
	LastSuccess  time.Time // when a run last exited with 0; zero if none has
	OwnerChanges uint64    // how often a run was on another node than the one before it
}
