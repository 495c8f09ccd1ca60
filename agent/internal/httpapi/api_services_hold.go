package httpapi

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// maxServiceHolds bounds the connections that hold instances. One user's half of it is enough for
// 128 workers that announce 16 services each.
const maxServiceHolds = 4096

// serviceHoldsAPI serves the instances that live as long as their processes.
type serviceHoldsAPI struct {
	registry Registry
	slots    *access.Pool
}

// serviceHoldEvent is a line in the response to POST /v1/services/{name}/hold.
type serviceHoldEvent struct {
	Type  string `json:"type"`  // "registered" in the first line; ignore lines of other types
	ID    string `json:"id"`    // the instance's id
	Lease string `json:"lease"` // the secret that releases this hold
}

// serviceRelease is the body of POST /v1/services/{name}/release.
type serviceRelease struct {
	Lease string `json:"lease"` // from the first line of the hold
}

// hold keeps an instance registered while the connection is open. It writes only one line, so a
// client that never reads cannot make a write time out.
func (a serviceHoldsAPI) hold(r *request) (any, error) {
	var req api.Registration
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	user := access.CallerOf(r.Context()).User()
	acquired := a.slots.TryAcquire(user)
	if !acquired {
		httpserver.ServerOf(r.Context()).RecordLimit(access.ServiceHolds)
		return nil, api.KindTooManyStreams.Problem("too many connections hold service instances on this host",
			"announce each service once per process, and close the announcements that you no longer need")
	}
	defer a.slots.Release(user)
	defer r.conn().ExemptFromLimit()()
	ctx, stop := httpserver.CancelOnClose(r.Context())
	defer stop()
	st := newStream(r, typeNDJSON)
	st.closeConn = true
	err := a.registry.Hold(ctx, r.name(), req, func(id, lease string) error {
		return st.send(serviceHoldEvent{Type: "registered", ID: id, Lease: lease})
	})
	r.extendDeadline()
	if st.started {
		return nil, nil
	}
	return nil, ensureProblem(err, api.KindStopping, "try again when the agent is back")
}

func (a serviceHoldsAPI) release(r *request) (any, error) {
	var req serviceRelease
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if req.Lease == "" {
		return nil, badRequest(`send {"lease":"…"} with the lease from POST /v1/services/{name}/hold`, "the lease is missing")
	}
	a.registry.Release(r.name(), req.Lease)
	return emptyResponse, nil
}
