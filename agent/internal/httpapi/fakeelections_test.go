package httpapi_test

import (
	"context"
	"net/http"

	"github.com/peerhq/peer/agent/api"
)

func (fakeElections) Campaign(context.Context, string, api.Candidacy, func(*api.Election) error) error {
	return api.NewProblem(http.StatusBadRequest, api.KindBadRequest, "no room", "ask another agent")
}

func (f fakeElections) SetOwnedShards(ctx context.Context, name, _ string, _ api.OwnRequest) error {
	return f.Campaign(ctx, name, api.Candidacy{}, nil)
}
