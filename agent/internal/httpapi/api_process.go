package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/httpapi/profiler"
)

// Process gives access to the agent's settings, log and profiles.
type Process interface {
	// Settings returns the effective settings, without secrets. SettingsYAML returns them in the
	// format of peer.yaml.
	Settings() api.Settings
	SettingsYAML() ([]byte, error)
	// Reload rereads the settings and applies the changed ones. On error none is applied.
	Reload(ctx context.Context) (api.Reload, error)
	// SetLogLevel changes the log level, temporarily if l.ForMS is set, and returns the
	// effective level.
	SetLogLevel(l api.LogLevel) (api.LogLevel, error)
	// Logs returns the log lines with a sequence number above since, oldest first, and the
	// number of the newest line.
	Logs(since uint64) (lines []api.LogLine, index uint64)
	// LogsChanged blocks until the newest line's number differs from index and returns nil, or
	// returns ctx.Err().
	LogsChanged(ctx context.Context, index uint64) error
	// ProfilingEnabled reports whether the setting http.pprof enables the pprof routes.
	ProfilingEnabled() bool
}

// processAPI serves the routes for the agent's configuration, log and profiles.
type processAPI struct{ process Process }

func (a processAPI) settings(r *request) (any, error) {
	switch format := r.query.single("format"); format {
	case "", "json":
		return a.process.Settings(), r.query.err
	case "yaml":
		b, err := a.process.SettingsYAML()
		return rawResponse{http.StatusOK, "application/yaml", b}, cmp.Or(r.query.err, ensureProblem(err, api.KindInternal, "use format=json"))
	default:
		return nil, badRequest("use format=yaml or format=json", "%q is not a format", format)
	}
}

func (a processAPI) reload(r *request) (any, error) {
	if err := r.requireNoBody(); err != nil {
		return nil, err
	}
	out, err := a.process.Reload(r.Context())
	out.Schema = api.SchemaReload
	out.Applied = orEmpty(out.Applied)
	out.Unchanged = orEmpty(out.Unchanged)
	out.NeedsRestart = orEmpty(out.NeedsRestart)
	return out, ensureProblem(err, api.KindNotPossible, "see the agent's log")
}

// maxLogLevelDuration is the longest time for which a temporary log level may be set.
const maxLogLevelDuration = 24 * time.Hour

func (a processAPI) setLogLevel(r *request) (any, error) {
	var l api.LogLevel
	if err := r.decodeBody(&l); err != nil {
		return nil, err
	}
	if err := checkLevel(string(l.Level)); err != nil {
		return nil, err
	}
	if l.ForMS < 0 || l.ForMS > maxLogLevelDuration.Milliseconds() {
		return nil, badRequest("leave for_ms out to keep the level", "for_ms %d is not a duration from 0 to %v", l.ForMS, maxLogLevelDuration)
	}
	l, err := a.process.SetLogLevel(l)
	return l, ensureProblem(err, api.KindNotPossible, "see the agent's log")
}

func checkLevel(level string) error {
	if l := hclog.LevelFromString(level); l == hclog.NoLevel || l == hclog.Off {
		return badRequest("use trace, debug, info, warn or error", "%q is not a log level", level)
	}
	return nil
}

func (a processAPI) logs(r *request) (any, error) {
	b := r.query.blocking()
	level := cmp.Or(r.query.single("level"), "trace")
	if err := cmp.Or(r.query.err, checkLevel(level)); err != nil {
		return nil, err
	}
	r.waitForChange(b, a.process.LogsChanged)
	lines, index := a.process.Logs(b.index)
	minLevel := hclog.LevelFromString(r.query.Get("level"))
	out := api.Logs{Schema: api.SchemaLogs, Index: index, Lines: []api.LogLine{}}
	for _, l := range lines {
		if hclog.LevelFromString(string(l.Level)) >= minLevel {
			out.Lines = append(out.Lines, l)
		}
	}
	r.setIndex(index)
	return out, nil
}

// profile serves Go's profiles, only on the unix socket and only if http.pprof is set, because
// a profile reveals the contents of the process's memory.
func (a processAPI) profile(r *request) (any, error) {
	if !r.conn().IsUnixSocket() || !a.process.ProfilingEnabled() {
		return nil, api.KindNotAllowed.Problem("profiles are served only on the unix socket, and only if http.pprof is true",
			"set http.pprof, reload, and use curl --unix-socket")
	}
	profiler.Serve(r.w, r.Request, r.PathValue("profile"))
	return nil, nil
}
