package api

import (
	"context"
	"io"
	"net/http"
	"net/url"
)

// openStream is like send, for a response that lasts until the caller closes its body. Closing the
// body disconnects at once. Since Go 1.27, net/http would otherwise keep reading for 50 ms in the
// hope of reusing the connection, and the agent would still count the caller as present.
func (c *Client) openStream(ctx context.Context, method, path string, query url.Values, body []byte, accept string) (*http.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	resp, err := c.send(ctx, method, path, query, body, accept)
	if err != nil {
		cancel()
		return nil, err
	}
	resp.Body = streamBody{resp.Body, cancel}
	return resp, nil
}

type streamBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b streamBody) Close() error {
	b.cancel() // must come first, because net/http ignores the context once it is draining
	return b.ReadCloser.Close()
}
