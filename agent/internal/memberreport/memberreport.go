// Package memberreport defines the status that a member sends to another member that probes it. Members of the last
// release read and write the same JSON.
package memberreport

import (
	"encoding/json"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// A Report is a member's status, with the facts that only other members need.
type Report struct {
	api.Status
	RedisMark    uint64   `json:"redis_mark,omitempty"`    // the latest mark in the member's Redis; 0 if unknown
	Unconnected  []string `json:"unconnected,omitempty"`   // the members that its warning no_connection names
	RedisPrimary string   `json:"redis_primary,omitempty"` // the server that its Sentinels name, if any
}

// Parse decodes the report in r. ok is false unless the report can also be encoded again
// for the API response: encoding/json parses some times that it refuses to write.
func Parse(r cluster.Reach) (out Report, ok bool) {
	err := json.Unmarshal(r.Report, &out)
	if err == nil {
		_, err = json.Marshal(out)
	}
	return out, err == nil && out.Schema == api.SchemaStatus
}
