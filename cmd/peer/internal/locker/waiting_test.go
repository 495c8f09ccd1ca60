//go:build unix

package locker

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

const (
	lineOffered   = `{"type":"offered","lease":"l"}`
	lineUnclaimed = `{"type":"failed","problem":{"type":"urn:peer:error:lock-lost","status":409,"detail":"not claimed"}}`
	lineStopping  = `{"type":"failed","problem":{"type":"urn:peer:error:stopping","status":503,"detail":"stopping"}}`
	lineRedisDown = `{"type":"failed","problem":{"type":"urn:peer:error:redis","status":502,"redis":{"addr":"r","cause":"refused","error":"no"}}}`
)

func TestRequestThroughTheAgentSaysHowFarItGot(t *testing.T) {
	hasAnswered := func(err error) bool {
		noAgent, ok := errors.AsType[*NoAgentError](err)
		return ok && noAgent.HasAnswered
	}
	for name, tt := range map[string]struct {
		script                   []string
		isExpected               func(error) bool
		wantClaims, wantReleases int32
	}{
		"a claim":                     {[]string{lineWaiting, lineOffered, lineAcquired}, func(err error) bool { return err == nil }, 1, 0},
		"a late claim":                {[]string{lineWaiting, lineOffered, lineUnclaimed}, func(err error) bool { return err == lockinfo.ErrNotClaimed }, 1, 0},
		"no Redis":                    {[]string{lineRedisDown}, func(err error) bool { return errors.As(err, new(*lockclient.UnavailableError)) }, 0, 0},
		"the agent ends at once":      {[]string{lineExit}, func(err error) bool { return errors.As(err, new(*NoAgentError)) && !hasAnswered(err) }, 0, 0},
		"the agent ends in the wait":  {[]string{lineWaiting, lineExit}, hasAnswered, 0, 0},
		"the agent stops":             {[]string{lineStopping}, hasAnswered, 0, 0},
		"the agent ends at its offer": {[]string{lineWaiting, lineOffered, lineExit}, hasAnswered, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, [][]string{tt.script}, func(t *testing.T, locks Locker, agent *scriptedAgent) {
				held, err := locks.Acquire(t.Context(), Request{Name: "demo", WaitForever: true}, new(waitLog))
				if !tt.isExpected(err) || agent.claims.Load() != tt.wantClaims || agent.releases.Load() != tt.wantReleases {
					t.Errorf("Acquire = %#v after %d claims and %d releases, want the error of this case after %d and %d",
						err, agent.claims.Load(), agent.releases.Load(), tt.wantClaims, tt.wantReleases)
				}
				if err == nil {
					_ = locks.Release(held)
				}
			})
		})
	}
}

func TestHungAgentIsReportedWhileTheWaitContinues(t *testing.T) {
	const patience = time.Minute
	for name, tt := range map[string]struct {
		script  []string
		isLive  bool
		wantLog string
	}{
		"it never responds":        {wantLog: "agent ended;"},
		"it hangs after queueing":  {script: []string{lineWaiting}, wantLog: "position 3;agent ended;"},
		"only its Redis is silent": {isLive: true},
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, [][]string{tt.script}, func(t *testing.T, locks Locker, agent *scriptedAgent) {
				agent.isLive = tt.isLive
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				var log waitLog
				began := time.Now()
				_, err := locks.Acquire(ctx, Request{Name: "demo", WaitForever: true}, &log)
				if took := time.Since(began); took != patience || log.String() != tt.wantLog {
					t.Errorf("Acquire = %v after %v, with the reports %q; want %v and %q", err, took, log.String(), patience, tt.wantLog)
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

// A starting agent may refuse a request on TCP for lack of a token, and then accept it on its socket.
func TestLeaseStaysOnTheNetworkOnWhichItWasAccepted(t *testing.T) {
	for accepted, other := range map[string]string{"unix": "tcp", "tcp": "unix"} {
		dialer := leaseDialer{connect: func(context.Context, string, string) (net.Conn, error) { return nil, nil }}
		for _, network := range []string{other, accepted} {
			if _, err := dialer.dial(t.Context(), network, "agent"); err != nil {
				t.Errorf("before the request was accepted, a dial by %s = %v, want nil", network, err)
			}
		}
		dialer.keepNetwork()
		for _, network := range []string{other, accepted} {
			if _, err := dialer.dial(t.Context(), network, "agent"); (err == nil) != (network == accepted) {
				t.Errorf("after the request was accepted by %s, a dial by %s = %v", accepted, network, err)
			}
		}
	}
}

func TestCommandThatHasUsedASocketNeverDialsTheDefaultPort(t *testing.T) {
	dial := stayOffPort(func(context.Context, string, string) (net.Conn, error) { return nil, nil })
	for i, step := range []struct {
		network, addr string
		want          error
	}{{"tcp", api.DefaultAddr, nil}, {"unix", "peer.sock", nil}, {"tcp", api.DefaultAddr, errSocketGone}, {"unix", "peer.sock", nil}} {
		if _, err := dial(t.Context(), step.network, step.addr); !errors.Is(err, step.want) {
			t.Errorf("dial %d, of %s = %v, want %v", i+1, step.addr, err, step.want)
		}
	}
}
