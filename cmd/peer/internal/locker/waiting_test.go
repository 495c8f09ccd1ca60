//go:build unix

package locker

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

const (
	lineOffered   = `{"type":"offered","lease":"l"}`
	lineUnclaimed = `{"type":"failed","problem":{"type":"urn:peer:error:lock-lost","status":409,"detail":"not claimed"}}`
	lineRedisDown = `{"type":"failed","problem":{"type":"urn:peer:error:redis","status":502,"redis":{"addr":"r","cause":"refused","error":"no"}}}`
)

func TestQueuedRequestKeepsWaitingWhateverMadeItAskAgain(t *testing.T) {
	unclaimed := []string{lineWaiting, lineOffered, lineUnclaimed}
	for name, tt := range map[string]struct {
		scripts    [][]string
		wantClaims int32
		wantErr    bool
	}{
		"a claim":                         {scripts: [][]string{{lineWaiting, lineOffered, lineAcquired}}, wantClaims: 1},
		"three late claims":               {scripts: [][]string{unclaimed, unclaimed, unclaimed, {lineAcquired}}, wantClaims: 3},
		"a late claim, and no agent":      {scripts: [][]string{unclaimed, {lineExit}, {lineAcquired}}, wantClaims: 1},
		"a late claim, and no Redis":      {scripts: [][]string{unclaimed, {lineRedisDown}, {lineAcquired}}, wantClaims: 1},
		"the agent and Redis restart":     {scripts: [][]string{{lineWaiting, lineExit}, {lineRedisDown}, {lineRedisDown}, {lineAcquired}}},
		"a request that was never queued": {scripts: [][]string{{lineRedisDown}}, wantErr: true},
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, tt.scripts, func(t *testing.T, locks Locker, agent *scriptedAgent) {
				held, err := locks.Acquire(t.Context(), Request{Name: "demo", WaitForever: true}, new(waitLog))
				if (err != nil) != tt.wantErr || agent.claims.Load() != tt.wantClaims || int(agent.holds.Load()) != len(tt.scripts) {
					t.Errorf("Acquire = %v after %d requests and %d claims, want an error: %v, after %d and %d",
						err, agent.holds.Load(), agent.claims.Load(), tt.wantErr, len(tt.scripts), tt.wantClaims)
				}
				if err == nil {
					_ = locks.Release(held)
				}
			})
		})
	}
}

func TestHungAgentIsReportedAndItsLimitEndsTheWait(t *testing.T) {
	const patience = time.Minute
	for name, tt := range map[string]struct {
		script   []string
		isLive   bool
		limit    time.Duration
		wantTook time.Duration
		wantLog  string
	}{
		"no limit":                 {wantTook: patience, wantLog: "agent ended;"},
		"a short limit":            {limit: time.Second, wantTook: 2 * agentReplyTimeout},
		"a long limit":             {limit: 10 * time.Second, wantTook: 4 * agentReplyTimeout, wantLog: "agent ended;"},
		"it hangs after queueing":  {script: []string{lineWaiting}, limit: time.Second, wantTook: patience, wantLog: "position 3;agent ended;"},
		"only its Redis is silent": {isLive: true, limit: time.Second, wantTook: patience},
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, [][]string{tt.script}, func(t *testing.T, locks Locker, agent *scriptedAgent) {
				agent.isLive = tt.isLive
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				var log waitLog
				began := time.Now()
				_, err := locks.Acquire(ctx, Request{Name: "demo", WaitForever: true, SilentAgentLimit: tt.limit}, &log)
				took := time.Since(began)
				if took != tt.wantTook || log.String() != tt.wantLog || errors.Is(err, ErrAgentSilent) != (took < patience) {
					t.Errorf("Acquire = %v after %v, with the reports %q; want %v and %q", err, took, log.String(), tt.wantTook, tt.wantLog)
				}
			})
		})
	}
}

// With a long time to live, the last news of the holder is still recent when the wait ends.
func TestDirectWaitThatEndsInAnOutageReportsIt(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := memnet.New(1, memnet.Link{Latency: time.Millisecond})
		redis := testredis.StartSimulated(t, network.Host("10.0.0.1"))
		client, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr(), TTL: 5 * time.Minute, Dial: network.Host("10.0.0.2").DialContext})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if _, err := client.Acquire(t.Context(), "demo"); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, redis.Cut)
		_, err = redisLocker{client: client}.Acquire(t.Context(), Request{Name: "demo", Wait: 12 * time.Second}, new(waitLog))
		if _, isOutage := errors.AsType[*lockclient.UnavailableError](err); !isOutage {
			t.Errorf("Acquire = %v, want the outage", err)
		}
	})
}

func TestLeaseStaysOnItsFirstNetwork(t *testing.T) {
	for first, other := range map[string]string{"unix": "tcp", "tcp": "unix"} {
		dialer := leaseDialer{connect: func(context.Context, string, string) (net.Conn, error) { return nil, nil }}
		for i, network := range []string{first, other, first} {
			if _, err := dialer.dial(t.Context(), network, "agent"); (err == nil) != (network == first) {
				t.Errorf("after a first connection by %s, dial %d by %s = %v", first, i, network, err)
			}
		}
	}
}
