// Package jobapi has the calls to the agent that only peer's own commands make, and their types. They are routes of
// the HTTP API like any other, but are kept out of package api, so that its reference shows what a user calls.
package jobapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/peerhq/peer/agent/api"
)

// A Client adds those calls to an api.Client.
type Client struct{ *api.Client }

// For returns the Client that uses c.
func For(c *api.Client) Client { return Client{c} }

func get[T any](ctx context.Context, c Client, path string) (response T, err error) {
	body, err := c.Raw(ctx, http.MethodGet, path, nil, nil)
	if err != nil {
		return response, err
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return response, fmt.Errorf("decode the response to GET %s: %w", path, err)
	}
	return response, nil
}

func (c Client) put(ctx context.Context, path string, request any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("encode the request: %w", err)
	}
	_, err = c.Raw(ctx, http.MethodPut, path, nil, body)
	return err
}
