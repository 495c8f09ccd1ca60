package api

import (
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// maxPrivateClients is how many concurrent calls of Do can reuse their connections.
	maxPrivateClients = 64
	// privateIdleTimeout is short, as in the Python and Node packages, so that the connections of a
	// burst soon stop counting against the agent's limit.
	privateIdleTimeout = 5 * time.Second
)

// A privatePool has idle HTTP clients that serve one call of Do at a time. A shared client would give
// a half-closed connection to another call, which would fail.
type privatePool struct {
	mu   sync.Mutex
	idle []*http.Client // a stack, so that surplus clients stay unused and their connections time out
}

// get returns an idle client, or a new one with the settings of template.
func (p *privatePool) get(template *http.Client) *http.Client {
	if client := p.pop(); client != nil {
		return client
	}
	transport := template.Transport.(*http.Transport).Clone()
	transport.IdleConnTimeout = privateIdleTimeout
	client := *template
	client.Transport = transport
	return &client
}

func (p *privatePool) pop() *http.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	client := p.idle[last]
	p.idle = slices.Delete(p.idle, last, last+1)
	return client
}

func (p *privatePool) put(client *http.Client) {
	p.mu.Lock()
	fits := len(p.idle) < maxPrivateClients
	if fits {
		p.idle = append(p.idle, client)
	}
	p.mu.Unlock()
	if !fits {
		client.CloseIdleConnections()
	}
}

func (p *privatePool) closeIdle() {
	for client := p.pop(); client != nil; client = p.pop() {
		client.CloseIdleConnections()
	}
}
