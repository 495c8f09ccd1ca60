package jobapi

import (
	"context"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// CrontabVersion is the format of a Crontab in Redis.
const CrontabVersion = 1

// Crontab is what a call of `peer cron` declares of its file. It has no command and no path, because any user may
// declare one.
type Crontab struct {
	Version int           `json:"version"`
	User    string        `json:"user"` // the name of the user that runs the jobs
	Jobs    []DeclaredJob `json:"jobs"`
	// Mistakes counts the file's errors, and FirstMistake describes one of them for people.
	Mistakes     int    `json:"mistakes,omitempty"`
	FirstMistake string `json:"first_mistake,omitempty"`
}

// DeclaredJob is one job of a Crontab.
type DeclaredJob struct {
	Name          string `json:"name"`
	Schedule      string `json:"schedule"`  // a cron expression, without a zone
	TimeZone      string `json:"time_zone"` // a name such as Europe/Berlin, or an offset such as UTC+01:00
	ConnectWaitMS int64  `json:"connect_wait_ms"`
}

// Crontabs answers GET /v1/crontabs.
type Crontabs struct {
	Crontabs []CalledCrontab `json:"crontabs"` // the last declaration of each file on this agent's host
	Now      time.Time       `json:"now"`      // by the Redis server's clock
}

// CalledCrontab is a Crontab that has been declared.
type CalledCrontab struct {
	Crontab
	ID     string    `json:"id"`     // as in its PUT
	Called time.Time `json:"called"` // when it was last declared, by the Redis server's clock
}

// Crontabs returns what the agent's host has declared.
func (c Client) Crontabs(ctx context.Context) (Crontabs, error) {
	return get[Crontabs](ctx, c, "/v1/crontabs")
}

// DeclareCrontab replaces the host's declaration of a file. id tells the host's files apart, and has up to 64 letters
// and digits.
func (c Client) DeclareCrontab(ctx context.Context, id string, crontab Crontab) error {
	return c.put(ctx, "/v1/crontabs/"+api.PathSegment(id), crontab)
}
