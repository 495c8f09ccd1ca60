package api

import (
	"context"
	"encoding/json"
	"io"
	"mime"
	"net/http"
)

// Health answers GET /livez and GET /readyz, with 503 when OK is false.
type Health struct {
	OK     bool    `json:"ok"`
	Checks []Check `json:"checks"`
}

// Live asks whether the agent's process works. The answer does not depend on other
// members or on Redis.
func (c *Client) Live(ctx context.Context) (Health, error) { return c.health(ctx, "/livez") }

// Ready asks whether the agent should get work.
func (c *Client) Ready(ctx context.Context) (Health, error) { return c.health(ctx, "/readyz") }

func (c *Client) health(ctx context.Context, path string) (Health, error) {
	var out Health
	rctx := ctx
	if c.timeout > 0 {
		var cancel context.CancelFunc
		rctx, cancel = context.WithTimeoutCause(ctx, c.timeout, errTimeout)
		defer cancel()
	}
	resp, err := c.send(rctx, http.MethodGet, path, nil, nil, "application/json")
	if err != nil {
		return out, c.explain(ctx, rctx, err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxEventLine))
	if err != nil {
		return out, c.explain(ctx, rctx, err)
	}
	mt, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	expectedStatus := resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusServiceUnavailable
	if !expectedStatus || mt != "application/json" {
		return out, c.refused(resp, raw)
	}
	if err := json.Unmarshal(raw, &out); err != nil {
		return out, c.foreign("the response has an unexpected format")
	}
	return out, nil
}
