package jobapi

import (
	"context"
	"net/http"

	"github.com/peerhq/peer/agent/api"
)

// JobUpdate is the body of PUT /v1/jobs/{name}/record.
type JobUpdate struct {
	Fence  uint64        `json:"fence"` // of the hold on the job's lock, or of the run that wrote the present record
	Record api.JobRecord `json:"record"`
}

// UpdateJob replaces the record of the job name. It fails with api.KindLockLost if u.Fence is out of date.
func (c Client) UpdateJob(ctx context.Context, name string, u JobUpdate) error {
	return c.put(ctx, "/v1/jobs/"+api.PathSegment(name)+"/record", u)
}

// RecordSkip notes that the suspension of name has just made a start of that job skip. The job's next deadline counts
// from then.
func (c Client) RecordSkip(ctx context.Context, name string) error {
	_, err := c.Raw(ctx, http.MethodPost, "/v1/suspensions/"+api.PathSegment(name)+"/skip", nil, nil)
	return err
}
