package checks

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/internal/base/secret"
)

// A WorkerURL is the health check URL for the workers of an election: the process that the leader
// runs, or one process for each shard. The URL contains the port of the leader or of shard 0; shard
// i uses that port plus i.
type WorkerURL struct{ base url.URL }

// ParseWorkerURL parses and validates a health check URL. shards is the election's number of
// shards, or 0 for a single leader.
func ParseWorkerURL(text string, shards int) (*WorkerURL, error) {
	u, err := url.Parse(text)
	if err != nil || !slices.Contains([]string{"http", "https", "tcp", "grpc"}, u.Scheme) {
		return nil, fmt.Errorf("check %s: want http://…, https://…, tcp://HOST:PORT or grpc://HOST:PORT[/SERVICE]", secret.QuoteAddress(text))
	}
	highest := math.MaxUint16 - (shards - 1)
	port, _ := strconv.Atoi(u.Port())
	portFits := port >= 1 && port <= highest
	if shards > 1 && !portFits {
		return nil, fmt.Errorf("check %s: name the port of shard 0, from 1 to %d; shard i is checked on that port plus i", secret.QuoteAddress(text), highest)
	}
	w := &WorkerURL{base: *u}
	if err := w.Spec(0).Validate(); err != nil {
		return nil, fmt.Errorf("check: %w", err)
	}
	return w, nil
}

// Spec returns the check of one shard. A leader is shard 0.
func (w *WorkerURL) Spec(shard int) Spec {
	u := w.base
	if port, _ := strconv.Atoi(u.Port()); shard > 0 {
		u.Host = net.JoinHostPort(u.Hostname(), strconv.Itoa(port+shard))
	}
	spec := Spec{Eager: true}
	switch scheme, rest, _ := strings.Cut(u.String(), "://"); scheme {
	case "tcp":
		spec.TCP = rest
	case "grpc":
		spec.GRPC = rest
	default:
		spec.HTTP = u.String()
	}
	return spec
}

// Probe probes the target of a valid Spec once. The thresholds Spec.Rise and Spec.Fall do not
// apply. It returns an error with the reason if the result is critical. A warning is no error: a
// target that sheds load is alive.
func Probe(ctx context.Context, s Spec) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first result
	record := func(res result) {
		if first.health == "" {
			first = res
			cancel() // the rest of the answer does not change the result
		}
	}
	checker := Checker{cfg: Config{Dial: new(net.Dialer).DialContext}}
	record(checker.probe(ctx, s.withDefaults(), record))
	if first.health == Critical {
		return errors.New(first.output)
	}
	return nil
}
