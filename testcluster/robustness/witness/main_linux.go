// Witness is the command that the robustness tests run under a lock. It does not trust peer: it takes one
// of the lock's slots from the kernel, and keeps a file in DIR/holds with the first and the last moment at
// which it ran. Half of all witnesses ignore SIGTERM, unless WITNESS_OBEDIENT is true. With PEER_PORT, it
// also accepts connections. If WITNESS_FAILS is true, half of all first attempts of a job fail halfway.
//
// Usage: witness DIR HOST DURATION SLOTS PERIOD
package main

import (
	"cmp"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

func main() {
	first := now()
	if len(os.Args) != 6 {
		log.Fatal("usage: witness DIR HOST DURATION SLOTS PERIOD")
	}
	dir, host, period := os.Args[1], os.Args[2], os.Args[5]
	lasts := must(time.ParseDuration(os.Args[3]))
	slots := must(strconv.Atoi(os.Args[4]))
	lock := os.Getenv("PEER_LOCK_NAME")
	if os.Getenv("WITNESS_OBEDIENT") != "true" && rand.IntN(2) == 0 {
		signal.Ignore(unix.SIGTERM)
	}
	attempt := cmp.Or(os.Getenv("PEER_JOB_ATTEMPT"), "0")
	fails := os.Getenv("WITNESS_FAILS") == "true" && attempt == "1" && rand.IntN(2) == 0
	crowded := !takeSlot(filepath.Join(dir, "slots", url.PathEscape(lock)), slots)
	record := must(os.Create(filepath.Join(dir, "holds", fmt.Sprint(host, os.Getpid(), "-", int64(first)))))
	if port := os.Getenv("PEER_PORT"); port != "" {
		go serve(must(net.Listen("tcp", ":"+port)))
	}
	for {
		last := now()
		line := fmt.Appendf(nil, "%d %20d %s %s %s %t %s %s\n", first, last, lock, host, os.Getenv("PEER_LOCK_FENCE"), crowded, period, attempt)
		must(record.WriteAt(line, 0))
		if last-first >= lasts {
			return
		}
		if fails && last-first >= lasts/2 {
			os.Exit(1)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// now reads the clock that all processes share.
func now() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // this clock always exists
	return time.Duration(ts.Nano())
}

// takeSlot locks one of the files for a lock's slots until the process ends. It tries each twice, because
// the other holders can change during a pass.
func takeSlot(prefix string, slots int) bool {
	for try := range 2 * slots {
		fd := must(unix.Open(fmt.Sprint(prefix, ".", try%slots), unix.O_WRONLY|unix.O_CREAT, 0o600))
		if unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB) == nil {
			return true
		}
	}
	return false
}

func serve(l net.Listener) {
	for {
		must(l.Accept()).Close()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
