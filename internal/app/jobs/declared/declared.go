// Package declared keeps what the calls of `peer cron` declare: their host's jobs, schedules, user and mistakes. From
// that, the agents know a job before its first run, and which schedule was in force when.
//
// Any user may declare anything, so a declaration holds no command and no path, and never decides whether a job runs.
//
//	declared.go  writing and reading Redis
//	text.go      a parsed declaration
//	state.go     what the hosts declare now
//	periods.go   which schedule was in force when
//	window.go    when a declared job is due and overdue
//	variants.go  whether the hosts disagree about a schedule
package declared

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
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

// DefaultPath is the file that `peer cron --now` and `--check` read without an argument.
const DefaultPath = "/etc/peer/jobs.cron"

// FileID names the file at an absolute path without revealing the path.
func FileID(path string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(path))) }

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

// A Reader reads the declarations. It parses each text only once, and goes through the past ones only after an edit, so
// that the cost of a read follows today's jobs. The zero value is ready for concurrent use.
type Reader struct {
	mu    sync.Mutex
	texts map[string]*text // by digest; a map is never changed once it is here
	past  past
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
		parser := newParser(texts)
		for i, digest := range missing[:min(len(missing), len(encoded))] {
			texts[digest] = parser.parse(encoded[i])
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.texts = texts
	r.past = r.past.updated(termsOf(index, texts), index.Forgotten)
	return State{index, texts, r.past}, nil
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

// Forget makes the past declarations of the job name count no longer, and reports whether it was declared. A file that
// still has the job declares it again.
func Forget(ctx context.Context, l *ledger.Ledger, name string) (wasDeclared bool, err error) {
	state, err := new(Reader).Read(ctx, l)
	if err != nil || !state.Has(name) {
		return false, err
	}
	return true, l.ForgetDeclaredJob(ctx, name)
}
