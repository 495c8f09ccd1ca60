// Package declared keeps what the calls of `peer cron` declare: their host's jobs, schedules, user and mistakes. From
// that, the agents know a job before its first run, and which schedule was in force when.
//
// Any user may declare anything, so a declaration holds no command and no path, and never decides whether a job runs.
//
//	declared.go  writing and reading Redis
//	state.go     which declarations are in force, as pure functions
//	window.go    when a declared job is due and overdue, also pure
package declared

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	// MaxJobs is the limit of one declaration, as of the file.
	MaxJobs = 1000
	// MaxSize fits that many jobs with the longest names, in bytes of JSON.
	MaxSize = 1 << 20
	// MaxText is the limit of a user's name and of a mistake, in bytes.
	MaxText = 400
)

var fileID = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[[:alnum:]]{1,64}$`) })

// Write replaces this host's declaration of the file id. If the declaration is invalid, the error is an *api.Problem.
func Write(ctx context.Context, l *ledger.Ledger, id string, crontab jobapi.Crontab) error {
	crontab.Version = jobapi.CrontabVersion
	text, err := json.Marshal(crontab)
	isValid := err == nil && len(text) <= MaxSize && len(crontab.Jobs) <= MaxJobs && fileID().MatchString(id) &&
		isLine(crontab.User, MaxText) && isLine(crontab.FirstMistake, MaxText) && !slices.ContainsFunc(crontab.Jobs, isInvalid)
	if !isValid {
		return api.KindBadRequest.Problem("the declaration is invalid, or too large", "leave it to `peer cron`")
	}
	return l.DeclareCrontab(ctx, id, string(text))
}

func isLine(text string, limit int) bool {
	return len(text) <= limit && !strings.ContainsFunc(text, unicode.IsControl)
}

func isInvalid(job jobapi.DeclaredJob) bool {
	return job.Name == "" || !isLine(job.Name, lockclient.MaxName) || !isLine(job.Schedule+job.TimeZone, MaxSize)
}

// A Reader reads the declarations, and parses each text only once. The zero value is ready for concurrent use.
type Reader struct {
	mu    sync.Mutex
	texts map[string]*text // by digest; a map is never changed once it is here
}

// A text is a parsed declaration.
type text struct {
	jobapi.Crontab
	jobs map[string]job // those whose schedule this host can read, by name
}

type job struct {
	jobapi.DeclaredJob
	schedule schedule.Schedule
}

// Read returns the present declarations.
func (r *Reader) Read(ctx context.Context, l *ledger.Ledger) (State, error) {
	index, err := l.CrontabIndex(ctx)
	if err != nil {
		return State{}, fmt.Errorf("read the declared jobs: %w", err)
	}
	texts, missing := r.known(index)
	if len(missing) > 0 {
		encoded, err := l.CrontabTexts(ctx, missing)
		if err != nil {
			return State{}, fmt.Errorf("read the declared jobs: %w", err)
		}
		for i, digest := range missing[:min(len(missing), len(encoded))] {
			texts[digest] = parse(encoded[i])
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.texts = texts
	return State{index, texts}, nil
}

// known returns the texts of index that r has, and the digests of the others.
func (r *Reader) known(index ledger.CrontabIndex) (texts map[string]*text, missing []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	texts = map[string]*text{}
	for _, span := range index.Spans {
		if _, isSeen := texts[span.Digest]; isSeen {
			continue
		}
		texts[span.Digest] = r.texts[span.Digest]
		if texts[span.Digest] == nil {
			missing = append(missing, span.Digest)
		}
	}
	return texts, missing
}

// parse returns nil for a text that is missing or damaged.
func parse(encoded string) *text {
	t := &text{jobs: map[string]job{}}
	if json.Unmarshal([]byte(encoded), &t.Crontab) != nil {
		return nil
	}
	zones := map[string]schedule.Zone{} // a look-up reads a file
	for _, declared := range t.Jobs {
		zone, isLoaded := zones[declared.TimeZone]
		if !isLoaded {
			var err error
			if zone, err = schedule.ZoneNamed(declared.TimeZone); err != nil {
				continue
			}
			zones[declared.TimeZone] = zone
		}
		if s, err := zone.ParseCrontab(strings.Fields(declared.Schedule)); err == nil {
			t.jobs[declared.Name] = job{declared, s}
		}
	}
	return t
}

// Forget makes the past declarations of the job name count no longer, and reports whether it was declared. A file that
// still has the job declares it again.
func Forget(ctx context.Context, l *ledger.Ledger, name string) (wasDeclared bool, err error) {
	state, err := new(Reader).Read(ctx, l)
	if err != nil || !state.Has(name) {
		return false, err
	}
	return true, l.ForgetDeclaredJob(ctx, name)
}
