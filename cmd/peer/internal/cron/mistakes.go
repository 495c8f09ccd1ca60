package cron

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/crontab"
	"github.com/peerhq/peer/internal/base/userstate"
)

const day = 24 * time.Hour

// ShouldMail reports whether the call of this minute prints the mistakes of the file at path, which cron then mails. It
// does so when they have changed, and then daily. It must also be called if there are none, so that it notices their return.
func ShouldMail(path string, mistakes []crontab.Mistake, minute time.Time) bool {
	dir, err := userstate.Dir("cron")
	stamp := filepath.Join(dir, fileID(path)+".mistakes")
	if err == nil {
		var isDue bool
		if isDue, err = updateStamp(stamp, mistakes, minute); err == nil {
			return isDue
		}
	}
	// Users such as www-data can store nothing. Their mail goes out daily, at the minute after the file's last change.
	changed := time.Unix(0, 0)
	if info, err := os.Stat(path); err == nil {
		changed = info.ModTime()
	}
	return len(mistakes) > 0 && minute.Sub(changed.Truncate(time.Minute))%day == time.Minute
}

// updateStamp stores a digest of the mistakes, and the minute in which they were last printed.
func updateStamp(path string, mistakes []crontab.Mistake, minute time.Time) (isDue bool, err error) {
	if len(mistakes) == 0 {
		_ = os.Remove(path) // usually there is none
		return false, nil
	}
	digest := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, mistakes)))
	stored, _ := os.ReadFile(path) // a missing or damaged stamp costs one more mail
	var lastDigest string
	var lastMinute int64
	_, _ = fmt.Sscanf(string(stored), "v1 %s %d", &lastDigest, &lastMinute)
	if lastDigest == digest && minute.Sub(time.Unix(lastMinute, 0)).Abs() < day {
		return false, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return false, err
	}
	return true, os.WriteFile(path, fmt.Appendf(nil, "v1 %s %d\n", digest, minute.Unix()), 0o600)
}
