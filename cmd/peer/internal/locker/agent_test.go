//go:build unix

package locker

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

// A scriptedAgent sends these lines in response to a hold request. lineExit closes the connection
// instead, and linePause delays the next line by five seconds.
const (
	lineWaiting  = `{"type":"waiting","position":3}`
	lineAcquired = `{"type":"acquired","fence":7,"lease":"l","ttl_ms":15000,"expires_in_ms":15000}`
	lineLost     = `{"type":"lost","reason":"released by force"}`
	lineFailed   = `{"type":"failed","problem":{"status":502,"detail":"no replica"}}`
	lineExit     = ""
	linePause    = "pause"
)

// A scriptedAgent responds to each hold request with its next script, and hangs on most other
// requests.
type scriptedAgent struct {
	Connector
	scripts   [][]string
	holds     atomic.Int32
	openHolds atomic.Int32
	claims    atomic.Int32
	releases  atomic.Int32
	isLive    bool // it responds to /livez

	redisDownFor time.Duration // if set, reads fail and a release succeeds after this time
	readOnly     bool          // reads succeed in spite of redisDownFor
}

func (*scriptedAgent) Client(opts ...api.Option) (*api.Client, error) {
	return api.NewClient("agent.test:1", opts...)
}

func (a *scriptedAgent) connect(context.Context, string, string) (net.Conn, error) {
	if len(a.scripts) == 0 {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	go a.serve(server)
	return pipeSocket{client}, nil
}

func (a *scriptedAgent) serve(conn net.Conn) {
	defer conn.Close()
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err == nil && strings.HasSuffix(r.URL.Path, "/hold") {
		a.openHolds.Add(1)
		defer a.openHolds.Add(-1)
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n")
		for _, line := range a.scripts[a.holds.Add(1)-1] {
			if line == lineExit {
				return
			}
			if line == linePause {
				time.Sleep(5 * time.Second)
				continue
			}
			fmt.Fprintln(conn, line)
			time.Sleep(time.Millisecond)
		}
	}
	isClaim := err == nil && strings.HasSuffix(r.URL.Path, "/renew")
	isProbe := err == nil && r.URL.Path == "/livez"
	if isClaim {
		a.claims.Add(1)
	}
	if err == nil && r.Method == http.MethodDelete {
		a.releases.Add(1)
	}
	switch {
	case isClaim, isProbe && a.isLive:
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{}")
		return
	case err != nil, a.redisDownFor == 0, strings.HasSuffix(r.URL.Path, "/hold"):
	case r.Method == http.MethodDelete:
		time.Sleep(a.redisDownFor)
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{}")
		return
	case a.readOnly:
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{}")
		return
	default:
		problem := api.KindRedis.Problem("Redis is down", "start it")
		problem.Redis = &api.RedisFailure{Cause: string(lockclient.CauseRefused)}
		fmt.Fprint(conn, "HTTP/1.1 502 Bad Gateway\r\nContent-Type: application/problem+json\r\nConnection: close\r\n\r\n")
		_ = json.NewEncoder(conn).Encode(problem)
		return
	}
	_, _ = io.Copy(io.Discard, conn)
}

// A pipeSocket stands in for a socket. The only use of its descriptor is to shut it down.
type pipeSocket struct{ net.Conn }

func (s pipeSocket) SyscallConn() (syscall.RawConn, error) { return pipeControl{pipe: s}, nil }

type pipeControl struct {
	syscall.RawConn
	pipe io.Closer
}

func (c pipeControl) Control(func(uintptr)) error { return c.pipe.Close() }

// waitLog is an Observer that records its notifications.
type waitLog struct{ strings.Builder }

func (l *waitLog) Waiting(position int, _ lockclient.Holder) {
	fmt.Fprint(l, "position ", position, ";")
}
func (l *waitLog) AgentEnded(string, error) { l.WriteString("agent ended;") }
func (*waitLog) NearFront(Tie)              {}
func (*waitLog) TieBroken()                 {}
func (*waitLog) Retrying(error)             {}

func withAgent(t *testing.T, scripts [][]string, f func(*testing.T, Locker, *scriptedAgent)) {
	testenv.Bubble(t, func(t *testing.T) {
		agent := &scriptedAgent{scripts: scripts}
		locks := agentLocker{AgentPublisher{connector: agent, connect: agent.connect, poller: new(atomic.Pointer[api.Client])}, recorder.New()}
		defer time.Sleep(time.Minute) // lets the hung requests time out
		defer locks.Close()
		f(t, locks, agent)
	})
}

func TestAcquireThroughTheAgentHandlesQueuesAndHangs(t *testing.T) {
	for name, tt := range map[string]struct {
		scripts [][]string
		granted bool
		took    time.Duration
		told    string
	}{
		"free":           {[][]string{{lineAcquired}}, true, 0, ""},
		"no agent":       {nil, false, 0, ""},
		"a hung agent":   {[][]string{{}}, false, 10*time.Second + agentReplyTimeout, "agent ended;"},
		"after its turn": {[][]string{{lineWaiting, lineAcquired}}, true, time.Millisecond, "position 3;"},
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, tt.scripts, func(t *testing.T, locks Locker, _ *scriptedAgent) {
				var told waitLog
				began := time.Now()
				held, err := locks.Acquire(t.Context(), Request{Name: "demo", Wait: 10 * time.Second}, &told)
				_, noAgent := errors.AsType[*NoAgentError](err)
				if noAgent == tt.granted || time.Since(began) != tt.took || told.String() != tt.told {
					t.Errorf("Acquire returned %v after %v and printed %q; want granted = %v, duration %v and output %q", err, time.Since(began), told.String(), tt.granted, tt.took, tt.told)
				}
				if tt.granted {
					_ = locks.Release(held)
				}
			})
		})
	}
}

// On a new Redis that lacks a replica, the agent needs five seconds to find that out.
func TestLiveAgentGetsTimeToNameTheCause(t *testing.T) {
	withAgent(t, [][]string{{linePause, lineFailed}}, func(t *testing.T, locks Locker, agent *scriptedAgent) {
		agent.isLive = true
		_, err := locks.Acquire(t.Context(), Request{Name: "demo"}, new(waitLog))
		if err == nil || !strings.Contains(err.Error(), "no replica") {
			t.Errorf("Acquire = %v, want the agent's error about the replica", err)
		}
	})
}

// A stallingLog stands for a busy host: it keeps a request that has its grant from returning until after its timeout.
type stallingLog struct{ waitLog }

func (*stallingLog) AgentEnded(string, error) { time.Sleep(7 * time.Second) }

func TestTimeoutDoesNotEndTheConnectionOfAGrant(t *testing.T) {
	withAgent(t, [][]string{{linePause, linePause, lineAcquired}}, func(t *testing.T, locks Locker, agent *scriptedAgent) {
		held, err := locks.Acquire(t.Context(), Request{Name: "demo", Wait: 10 * time.Second}, new(stallingLog))
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if held.Err() != nil || agent.openHolds.Load() != 1 {
			t.Errorf("the lock has the error %v and %d connections, want none and 1", held.Err(), agent.openHolds.Load())
		}
		_ = locks.Release(held)
	})
}

// If a release gets no response, the connection is shut down. Closing it would not free the lock,
// because COMMAND's daemons inherit copies of it.
func TestUnansweredReleaseEndsTheConnection(t *testing.T) {
	withAgent(t, [][]string{{lineAcquired}}, func(t *testing.T, locks Locker, agent *scriptedAgent) {
		held, err := locks.Acquire(t.Context(), Request{Name: "demo"}, new(waitLog))
		if err != nil {
			t.Fatal(err)
		}
		err = locks.Release(held)
		synctest.Wait()
		if err == nil || agent.openHolds.Load() != 0 {
			t.Errorf("Release = %v with %d lock connections still open, want an error and 0 connections", err, agent.openHolds.Load())
		}
	})
}

func TestReleaseThroughTheAgentReportsALoss(t *testing.T) {
	for name, tt := range map[string]struct {
		script []string
		after  time.Duration
	}{
		"it says so": {[]string{lineAcquired, lineLost}, time.Millisecond},
		"it ends":    {[]string{lineAcquired, lineExit}, time.Millisecond},
		"it hangs":   {[]string{lineAcquired}, 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, [][]string{tt.script}, func(t *testing.T, locks Locker, _ *scriptedAgent) {
				began := time.Now()
				held, err := locks.Acquire(t.Context(), Request{Name: "demo"}, new(waitLog))
				if err != nil {
					t.Fatal(err)
				}
				<-held.Lost()
				if err := locks.Release(held); !errors.Is(err, lockclient.ErrLost) || time.Since(began) != tt.after {
					t.Errorf("Release = %v after %v, want a loss after %v", err, time.Since(began), tt.after)
				}
			})
		})
	}
}

func TestReleaseWaitsWhileRedisIsReadOnly(t *testing.T) {
	withAgent(t, [][]string{{lineAcquired}}, func(t *testing.T, locks Locker, agent *scriptedAgent) {
		agent.redisDownFor = restart.RedisWindow
		agent.readOnly = true
		held, err := locks.Acquire(t.Context(), Request{Name: "demo"}, new(waitLog))
		if err != nil {
			t.Fatal(err)
		}
		if err := locks.Release(held); err != nil {
			t.Errorf("Release = %v, want nil", err)
		}
	})
}

// A release waits while Redis restarts, but not for an agent that hangs.
func TestReleaseWaitsForARedisRestartButNotForAHungAgent(t *testing.T) {
	for downFor, want := range map[time.Duration]time.Duration{0: ReleaseTimeout, restart.RedisWindow: restart.RedisWindow} {
		withAgent(t, [][]string{{lineAcquired}}, func(t *testing.T, locks Locker, agent *scriptedAgent) {
			agent.redisDownFor = downFor
			held, err := locks.Acquire(t.Context(), Request{Name: "demo"}, new(waitLog))
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			err = locks.Release(held)
			if took := time.Since(began); took != want || (err == nil) != (downFor > 0) {
				t.Errorf("with Redis down for %v: Release returned %v after %v, want it to return after %v", downFor, err, took, want)
			}
		})
	}
}
