package api

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Settings answers GET /v1/config: the effective settings of a running agent.
type Settings struct {
	Schema   string    `json:"schema"`
	Settings []Setting `json:"settings"`
}

// Setting is the effective value of one setting.
type Setting struct {
	Path  string `json:"path"`  // the key in peer.yaml, such as http.addr
	Value string `json:"value"` // without passwords; the values of a list are separated by spaces
	From  string `json:"from"`  // --FLAG, VARIABLE, FILE:LINE:COLUMN, default, runtime (set while the agent runs) or program (which runs the agent)
}

// Reload answers POST /v1/reload: the result for each setting, by its path in peer.yaml.
type Reload struct {
	Schema       string   `json:"schema"`
	Applied      []string `json:"applied"` // the settings that changed and took effect
	Unchanged    []string `json:"unchanged"`
	NeedsRestart []string `json:"needs_restart"`      // the settings that changed, but take effect only after a restart
	Warnings     []string `json:"warnings,omitempty"` // values that are valid but probably unintended, each with its location and fix
}

// Level is the severity of a line of the log.
type Level string

// The levels, in rising order.
const (
	LevelTrace Level = "trace"
	LevelDebug Level = "debug"
	LevelInfo  Level = "info"
	LevelWarn  Level = "warn"
	LevelError Level = "error"
)

// LogLevel is the body of PUT /v1/log-level, and its answer.
type LogLevel struct {
	Level Level `json:"level"`
	ForMS int64 `json:"for_ms,omitempty"` // how long until the configured level is restored; 0 means until a reload or restart
}

// Logs answers GET /v1/logs: the newest lines of an agent's log.
type Logs struct {
	Schema string    `json:"schema"`
	Index  uint64    `json:"index"` // the number of the newest line; a read with this index waits for newer lines
	Lines  []LogLine `json:"lines"`
}

// LogLine is one line of an agent's log.
type LogLine struct {
	Seq    uint64    `json:"seq"` // the line's number, from 1 at each start of the agent
	At     time.Time `json:"at"`
	Level  Level     `json:"level"`
	Logger string    `json:"logger"` // the part of the agent that wrote it, such as peer.gossip
	Text   string    `json:"text"`
}

// LogsQuery says which lines to read.
type LogsQuery struct {
	Level Level // the lowest level to return; empty: all
	// Index and Wait make the read block until the log has lines newer than Index, or for
	// Wait.
	Index uint64
	Wait  time.Duration
}

// Settings returns the agent's effective settings.
func (c *Client) Settings(ctx context.Context) (Settings, error) {
	return get[Settings](ctx, c, "/v1/config", nil, 0)
}

// Reload makes the agent read its settings again. If they are invalid, the error is a
// *Problem of kind KindBadSettings, and nothing is changed.
func (c *Client) Reload(ctx context.Context) (Reload, error) {
	return ask[Reload](ctx, c, http.MethodPost, "/v1/reload", nil, struct{}{}, 0)
}

// SetLogLevel changes the agent's log level.
func (c *Client) SetLogLevel(ctx context.Context, l LogLevel) (LogLevel, error) {
	return ask[LogLevel](ctx, c, http.MethodPut, "/v1/log-level", nil, l, 0)
}

// Logs returns the newest lines of the agent's log.
func (c *Client) Logs(ctx context.Context, q LogsQuery) (Logs, error) {
	v := url.Values{}
	set(v, "level", string(q.Level))
	if q.Wait > 0 || q.Index > 0 {
		v.Set("index", strconv.FormatUint(q.Index, 10))
		v.Set("wait", q.Wait.String())
	}
	return get[Logs](ctx, c, "/v1/logs", v, q.Wait)
}
