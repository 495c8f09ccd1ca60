//go:build unix

package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A crowd is n holds, either on separate locks or filling one semaphore.
type crowd struct {
	b      *testing.B
	server *locktest.Server
	n      int
	shared bool
	cost   map[string]time.Duration // CPU time by operation, summed over all n holds
}

// BenchmarkScale reports, for each operation, the ratio of the CPU time for 5,000 holds to the CPU
// time for 500, counting both the client and Redis. Linear scaling gives a ratio of 10.
//
//	go test ./lockclient/servertest -run '^$' -bench Scale -benchtime 3x
func BenchmarkScale(b *testing.B) {
	for _, setup := range []string{"single", "cluster", "single-quiet", "cluster-quiet"} {
		for _, mode := range []string{"exclusive", "shared"} {
			b.Run(setup+"/"+mode, func(b *testing.B) {
				server, cfg := startForScale(b, setup)
				ratios := map[string][]float64{}
				for b.Loop() {
					few := crowd{b, server, 500, mode == "shared", map[string]time.Duration{}}
					many := crowd{b, server, 5000, mode == "shared", map[string]time.Duration{}}
					few.live(cfg)
					many.live(cfg)
					for operation, cost := range many.cost {
						ratios[operation] = append(ratios[operation], float64(cost)/float64(few.cost[operation]))
					}
				}
				for operation, all := range ratios {
					slices.Sort(all)
					b.ReportMetric(all[len(all)/2], "x/"+operation)
				}
			})
		}
	}
}

func startForScale(b *testing.B, setup string) (*locktest.Server, lockclient.Config) {
	cfg := lockclient.Config{TTL: 10 * time.Minute}
	if strings.HasSuffix(setup, "quiet") {
		cfg.QuietAfterStart = time.Millisecond
		defer time.Sleep(2 * time.Second) // Redis counts its uptime in whole seconds
	}
	if strings.HasPrefix(setup, "single") {
		server := locktest.StartRedis(b)
		cfg.URL = server.URL()
		return server, cfg
	}
	node := startOneNodeCluster(b)
	cfg.URL = "redis+cluster://" + node.Addr
	cfg.AllowTwoHolders = true // a Cluster grants no locks otherwise
	return node, cfg
}

// live measures each operation in the life cycle of the holds, from acquire to release.
func (c crowd) live(cfg lockclient.Config) {
	c.server.Do("FLUSHALL")
	ctx := c.b.Context()
	first := locktest.Must[*lockclient.Client](c.b)(lockclient.Start(cfg))
	next := locktest.Must[*lockclient.Client](c.b)(lockclient.Start(cfg))
	defer next.Abandon()
	locks := make([]*lockclient.Lock, c.n)
	c.measure("acquire", func(i int) (err error) {
		locks[i], err = first.Acquire(ctx, c.name(i), c.options(lockclient.Resumable(fmt.Sprint(i)))...)
		return err
	})
	c.measure("renew", func(i int) error { return locks[i].Renew(ctx) })
	c.measure("give-up", func(i int) error {
		ctx, giveUp := context.WithCancel(ctx)
		defer giveUp()
		_, err := first.Acquire(ctx, c.name(i), c.options(lockclient.OnWait(func(lockclient.Waiting) { giveUp() }))...)
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return fmt.Errorf("want a cancelled wait, got %w", err)
	})
	first.Abandon()
	c.measure("resume", func(i int) (err error) {
		locks[i], err = next.Resume(ctx, c.name(i), fmt.Sprint(i))
		return err
	})
	c.measure("release", func(i int) error { return locks[i].Release(ctx) })
}

func (c crowd) name(i int) string {
	if c.shared {
		return "pool"
	}
	return fmt.Sprint("device/", i)
}

func (c crowd) options(more ...lockclient.Option) []lockclient.Option {
	if c.shared {
		return append(more, lockclient.Slots(c.n))
	}
	return more
}

// measure runs an operation on every hold and records the CPU time, including any background work
// that the operation triggers.
func (c crowd) measure(operation string, do func(i int) error) {
	const workers, idle = 32, 5 * time.Millisecond
	runtime.GC()
	before := c.cpu()
	var all sync.WaitGroup
	for worker := range workers {
		all.Go(func() {
			for i := worker; i < c.n; i += workers {
				if err := do(i); err != nil {
					c.b.Error(operation, err)
					return
				}
			}
		})
	}
	all.Wait()
	for last := time.Duration(0); c.cpu()-last > idle; time.Sleep(160 * time.Millisecond) {
		last = c.cpu()
	}
	c.cost[operation] = c.cpu() - before
}

var usedCPU = regexp.MustCompile(`used_cpu_(?:sys|user):([\d.]+)`)

// cpu returns the CPU time of this process and of Redis.
func (c crowd) cpu() time.Duration {
	var own syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &own)
	sum := time.Duration(own.Utime.Nano() + own.Stime.Nano())
	for _, m := range usedCPU.FindAllStringSubmatch(fmt.Sprint(c.server.Do("INFO", "cpu")), -1) {
		sum += locktest.Must[time.Duration](c.b)(time.ParseDuration(m[1] + "s"))
	}
	return sum
}
