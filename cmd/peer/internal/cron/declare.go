package cron

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/crontab"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

// declareTimeout lets a call outlast a restart of the agent. After a longer outage, the next call declares the file.
const declareTimeout = 5 * time.Second

// fileID names the file at path without revealing the path.
func fileID(path string) string {
	absolute, _ := filepath.Abs(path) // without a working directory, the file cannot be read either
	return declared.FileID(absolute)
}

// Declare tells the cluster which jobs and mistakes this host finds in the file at path. connectWait returns the
// --connect-wait of a job.
func Declare(ctx context.Context, connector locker.Connector, path string, file crontab.File, connectWait func(crontab.Job) time.Duration) error {
	declaration := jobapi.Crontab{User: currentUser(), Jobs: []jobapi.DeclaredJob{}, Mistakes: len(file.Mistakes)}
	now := time.Now()
	zones := map[string]string{} // by the CRON_TZ in force, because a look-up reads a file
	for _, job := range file.Jobs {
		expression := job.Schedule.Expression()
		prefix := strings.TrimSuffix(job.Schedule.Cron(), expression)
		if zones[prefix] == "" {
			zones[prefix] = job.Schedule.ZoneName(now)
		}
		declaration.Jobs = append(declaration.Jobs, jobapi.DeclaredJob{
			Name: job.Name, Schedule: expression, TimeZone: zones[prefix], ConnectWaitMS: connectWait(job).Milliseconds(),
		})
	}
	if len(file.Mistakes) > 0 {
		declaration.FirstMistake = describeMistake(file.Mistakes[0])
	}
	ctx, cancel := context.WithTimeout(ctx, declareTimeout)
	defer cancel()
	locks, err := openDeclarations(ctx, connector)
	if err != nil {
		return err
	}
	defer locks.Close()
	if host, err := locks.Jobs().Crontabs(ctx); err == nil { // otherwise the declaration shows the cause
		if job, isFound := findClash(path, file.Jobs, host); isFound {
			declaration.Mistakes++
			declaration.FirstMistake = cmp.Or(declaration.FirstMistake,
				fmt.Sprintf("the job in line %d has the name of one in another file of that host, so rename one of them", job.Line))
		}
	}
	return locks.Jobs().DeclareCrontab(ctx, fileID(path), declaration)
}

// describeMistake quotes nothing from the file, because every user of every host can read a declaration.
func describeMistake(m crontab.Mistake) string {
	if m.Line > 0 {
		return fmt.Sprintf("line %d has an error", m.Line)
	}
	text := output.Cell(m.Text)
	return strings.ToValidUTF8(text[:min(len(text), declared.MaxText)], "")
}

// OtherUser returns the user for whom this host has declared the job name, unless that is the present one. It returns ""
// if the declarations cannot be read, because the job then reports the outage.
func OtherUser(ctx context.Context, connector locker.Connector, name string) (other string) {
	ctx, cancel := context.WithTimeout(ctx, declareTimeout)
	defer cancel()
	locks, err := openDeclarations(ctx, connector)
	if err != nil {
		return ""
	}
	defer locks.Close()
	list, _ := locks.Jobs().Crontabs(ctx)
	for _, c := range list.Crontabs {
		if !declares(c.Crontab, name) {
			continue
		}
		if c.User == currentUser() {
			return ""
		}
		other = c.User
	}
	return other
}

// currentUser returns the name of this process's user, or its ID if it has none. It ignores USER, which sudo may keep.
var currentUser = sync.OnceValue(func() string {
	uid := strconv.Itoa(os.Geteuid())
	if u, err := user.LookupId(uid); err == nil {
		return u.Username
	}
	return uid
})
