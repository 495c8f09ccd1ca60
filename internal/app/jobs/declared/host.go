package declared

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/ledger"
)

// ReadHost returns what node has declared. Unlike a Reader, it fetches no other texts, because every call of `peer cron`
// needs it.
func ReadHost(ctx context.Context, l *ledger.Ledger, node string) (jobapi.Crontabs, error) {
	index, err := l.CrontabIndex(ctx)
	if err != nil {
		return jobapi.Crontabs{}, fmt.Errorf("read the declared jobs: %w", err)
	}
	out := jobapi.Crontabs{Now: index.Now, Crontabs: []jobapi.CalledCrontab{}}
	files := slices.DeleteFunc(index.Hosts, func(host ledger.CrontabHost) bool { return host.Node != node })
	if len(files) == 0 {
		return out, nil
	}
	var digests []string
	for _, file := range files {
		digests = append(digests, file.Digest)
	}
	texts, err := l.CrontabTexts(ctx, digests)
	if err != nil {
		return out, fmt.Errorf("read the declared jobs: %w", err)
	}
	for i, file := range files[:min(len(files), len(texts))] {
		called := jobapi.CalledCrontab{ID: file.File, Called: file.Last}
		if json.Unmarshal([]byte(texts[i]), &called.Crontab) == nil { // otherwise Redis has dropped the text
			out.Crontabs = append(out.Crontabs, called)
		}
	}
	return out, nil
}
