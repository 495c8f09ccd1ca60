package httpapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// Elections announces the candidates of this host, and reads those of the cluster.
type Elections interface {
	// Stand announces a candidate and calls tell with each new view, or with nil after some
	// seconds without one, until ctx is done or tell fails. Own replaces what that candidate owns.
	Stand(ctx context.Context, name string, c api.Candidacy, tell func(*api.Election) error) error
	Own(ctx context.Context, name, id string, req api.OwnRequest) error
	// Shards returns the owners in all elections, or a problem of kind api.KindNotJoined.
	Shards() (api.Shards, error)
	// Announced is Shards without the plain elections, so it does not read Redis.
	Announced() (api.Shards, error)
}

type electionsAPI struct{ elections Elections }

func (a electionsAPI) campaign(r *request) (any, error) {
	var req api.Candidacy
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	defer r.conn().Exempt()() // the room in the host's record limits candidates
	ctx, stop := httpserver.UntilStop(r.Context())
	defer stop()
	st := newStream(r, typeNDJSON)
	st.closeConn = true
	err := a.elections.Stand(ctx, r.name(), req, func(e *api.Election) error {
		if e != nil {
			return st.send(e)
		}
		st.buf.WriteByte('\n')
		return st.flush()
	})
	if st.started {
		return nil, nil
	}
	return nil, ensureProblem(err, api.KindStopping, "ask again when the agent is back")
}

func (a electionsAPI) setOwned(r *request) (any, error) {
	var req api.OwnRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	return emptyResponse, a.elections.Own(r.Context(), r.name(), r.PathValue("id"), req)
}

func (a electionsAPI) list(*request) (any, error) { return a.elections.Shards() }

func (a electionsAPI) get(r *request) (any, error) {
	var doc api.Shards
	for _, list := range []func() (api.Shards, error){a.elections.Announced, a.elections.Shards} {
		var err error
		if doc, err = list(); err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(doc.Elections, func(s api.ShardSet) bool { return s.Name == r.name() }); i >= 0 {
			return doc.Elections[i], nil
		}
	}
	var names []string
	for _, set := range doc.Elections {
		names = append(names, set.Name)
	}
	detail := fmt.Sprintf("no candidate for %.80q is known", r.name())
	if doc.Incomplete != "" {
		detail += ", but plain elections may be missing: " + doc.Incomplete
	}
	return nil, api.KindNoElection.Problem(detail,
		suggest(r.name(), names, "`peer shards` lists the elections; `peer locks` also shows a leader of v0.3.0"))
}
