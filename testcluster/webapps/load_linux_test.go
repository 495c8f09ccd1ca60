package webapps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	counterPath = "/counters/1"
	relayPath   = "/relay"
)

// A request is one call of a service, with its outcome.
type request struct {
	service      service
	method, path string

	host                       *host // the last host that was tried
	sentAt, dialedAt, finished time.Time
	status                     int
	body                       string
	err                        error
}

// A load is a caller on one host. It moves on to the next instance if its connection is refused, but
// never repeats a request that it has sent, which would hide failures.
type load struct {
	site *site
	from *host
	// usesRotation skips instances that are out of rotation. Without it, a host keeps receiving
	// requests while its agent is down.
	usesRotation bool

	running  sync.WaitGroup
	mu       sync.Mutex
	requests []*request
}

// during sends each service 10 relays and 5 increments a second until event returns, and then waits
// for the responses.
func (l *load) during(event func()) {
	ctx, stop := context.WithCancel(l.site.Context())
	defer l.running.Wait()
	defer stop()
	l.running.Go(func() {
		for turn := 0; retry.Sleep(ctx, 100*time.Millisecond); turn++ {
			first := l.site.hosts[turn%len(l.site.hosts)]
			for _, svc := range services {
				l.start(first, svc, http.MethodGet, relayPath)
				if turn%2 == 0 {
					l.start(first, svc, http.MethodPost, counterPath)
				}
			}
		}
	})
	event()
}

// burst sends ten increments to one instance, which take at least 200 ms in total. It returns
// partway through, when one worker is likely to hold the lock while others wait.
func (l *load) burst(h *host, svc service) {
	for range 10 {
		l.start(h, svc, http.MethodPost, counterPath)
	}
	l.site.Sleep(100 * time.Millisecond)
}

func (l *load) start(first *host, svc service, method, path string) {
	r := &request{service: svc, method: method, path: path, sentAt: time.Now()}
	l.running.Go(func() {
		r.err = l.send(r, slices.Index(l.site.hosts, first))
		r.finished = time.Now()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.requests = append(l.requests, r)
	})
}

func (l *load) send(r *request, first int) error {
	hosts := slices.Concat(l.site.hosts[first:], l.site.hosts[:first])
	if l.usesRotation {
		found, err := l.from.Client().Service(l.site.Context(), r.service.name, api.ServicesQuery{Eligible: true})
		if err != nil {
			return err
		}
		hosts = slices.DeleteFunc(hosts, func(h *host) bool {
			return !slices.ContainsFunc(found.Instances, func(i api.ServiceInstance) bool { return i.Node == h.Name })
		})
	}
	for _, h := range hosts {
		err := l.sendTo(h, r)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
	}
	return errors.New("no instance accepts connections")
}

func (l *load) sendTo(h *host, r *request) error {
	r.host = h
	r.dialedAt = time.Now()
	ip, _, _ := net.SplitHostPort(h.Addr())
	return l.from.send(ip, r)
}

// send sends r from h to the instance at ip, and stores the response in r.
func (h *host) send(ip string, r *request) error {
	req, err := http.NewRequest(r.method, "http://"+net.JoinHostPort(ip, r.service.port)+r.path, nil)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DialContext: h.Dial, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	r.status = resp.StatusCode
	r.body = string(body)
	if r.status != http.StatusOK {
		return fmt.Errorf("%s from %s: %s", resp.Status, ip, body)
	}
	return err
}
