package devcluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/proto"

	"github.com/peerhq/peer/lockclient"
)

// startRedis returns a Redis, and a function that moves its clock.
func startRedis(t *testing.T) (redis *miniredis.Miniredis, advance func(time.Duration)) {
	var clock atomic.Int64
	redis = miniredis.RunT(t)
	expireKeys(redis, func() time.Time { return time.Unix(0, clock.Load()) })
	return redis, func(d time.Duration) { clock.Add(int64(d)) }
}

// connect returns a function that sends commands, separated by semicolons, and returns the last reply.
func connect(t *testing.T, redis *miniredis.Miniredis) func(string) string {
	client, err := proto.Dial(redis.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return func(commands string) (reply string) {
		for command := range strings.SplitSeq(commands, ";") {
			reply, err = client.Do(strings.Fields(command)...)
			if err != nil {
				t.Errorf("%s: %v", command, err)
			}
		}
		return strings.TrimSpace(reply)
	}
}

func TestKeysExpireExactlyOnTime(t *testing.T) {
	const (
		set  = "EVAL redis.call('SET','peer:a',1,'PX',100) "
		pttl = "EVAL return(redis.call('PTTL',KEYS[1])) 1 peer:a"
	)
	for _, write := range []string{
		set + "1 peer:a", set + "2 peer:a peer:a", set + "1 other", set + "0", "SET peer:a 1 PX 100",
		"SELECT 1;" + set + "1 peer:a", "MULTI;" + set + "1 peer:a;EXEC",
	} {
		for _, read := range []string{pttl, "PING;" + pttl, "PTTL peer:a"} {
			redis, advance := startRedis(t)
			send := connect(t, redis)
			for _, idle := range []time.Duration{0, 9 * time.Millisecond, 30 * time.Second, time.Hour} {
				advance(idle)
				send(write)
				var left []string
				for _, ms := range []time.Duration{0, 50, 49, 1} {
					advance(ms * time.Millisecond)
					left = append(left, send(read))
				}
				if got, want := strings.Join(left, " "), ":100 :50 :1 :-2"; got != want {
					t.Errorf("idle for %v, then %q, then %q = %s, want %s", idle, write, read, got, want)
				}
			}
		}
	}
}

func startLockClient(t *testing.T, redis *miniredis.Miniredis) *lockclient.Client {
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { locks.Close() })
	return locks
}

func doNothing(context.Context, *lockclient.Lock) error { return nil }

// A sweep shows in the stored time of an unrelated key. Only connecting and the occasional ping may
// cause one.
func TestLocksDoNotSweepAllKeys(t *testing.T) {
	redis, advance := startRedis(t)
	connect(t, redis)("SET bystander 1 EX 3600")
	locks := startLockClient(t, redis)
	storedTimes := map[time.Duration]bool{}
	for i := range 50 {
		advance(100 * time.Millisecond)
		if err := locks.Do(t.Context(), fmt.Sprint("order/", i), doNothing); err != nil {
			t.Fatal(err)
		}
		storedTimes[redis.TTL("bystander")] = true
	}
	if sweeps := len(storedTimes); sweeps > 20 {
		t.Errorf("50 locks caused %d sweeps, want only a few", sweeps)
	}
}

// An application shares the Redis. It blocks in one connection, and runs its own scripts in another.
func TestScriptsAndOtherCommandsDoNotDeadlock(t *testing.T) {
	redis, _ := startRedis(t)
	locks := startLockClient(t, redis)
	consumer := connect(t, redis)
	producer := connect(t, redis)
	var clients sync.WaitGroup
	for _, step := range []func() error{
		func() error { return locks.Do(t.Context(), "hot", doNothing) },
		func() error { return locks.Do(t.Context(), "hot", doNothing) },
		func() error { return expectSuffix(consumer("BLPOP queue 0"), "job") },
		func() error {
			return expectSuffix(producer("EVAL redis.pcall('EVAL','',1,KEYS[1]) 1 peer:a;EVAL redis.call('RPUSH','queue','job') 0;PING"), "PONG")
		},
	} {
		clients.Go(func() {
			for range 20 {
				if err := step(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	clients.Wait()
}

func expectSuffix(reply, want string) error {
	if !strings.HasSuffix(reply, want) {
		return errors.New("reply = " + reply + ", want " + want)
	}
	return nil
}
