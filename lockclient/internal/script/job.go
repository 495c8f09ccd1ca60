package script

import (
	"strings"
	"time"

	"github.com/peerhq/peer/internal/base/private"
)

var job = load("job.lua")

const jobSuffix = ":j"

// IsJobKey reports whether key holds the record of a job.
func IsJobKey(key string) bool { return strings.HasSuffix(key, "}"+jobSuffix) }

func (k *Keys) jobCall(args ...any) Call {
	return job.call(k, append(k.all[:], k.Lock+jobSuffix), args...)
}

// ReadJob returns the call that reads the job's record together with the holders of its lock. See DecodeJob.
func (k *Keys) ReadJob() Call {
	c := k.jobCall("read")
	c.ReadOnly = true
	return c
}

// WriteJob returns the call that replaces the job's record. The reply is 1 if it has done so.
func (k *Keys) WriteJob(u private.RecordUpdate) Call {
	operation := "write"
	if u.IsEnd {
		operation = "end"
	}
	return k.jobCall(operation, u.Fence, u.Text, u.Lifetime.Milliseconds())
}

// DecodeJob parses the reply to ReadJob.
func DecodeJob(reply any) (record string, now time.Time, lock State, err error) {
	fields, _ := reply.([]any)
	if len(fields) != 3 {
		return "", now, lock, unexpectedReply("job.lua", reply)
	}
	record, _ = fields[0].(string)
	ms, _ := fields[1].(int64)
	lock, err = DecodeState(fields[2])
	return record, time.UnixMilli(ms).UTC(), lock, err
}
