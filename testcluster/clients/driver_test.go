//go:build linux

package clients_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// driverVariable is the environment variable that makes this test binary act as the Go driver.
const driverVariable = "CLIENTS_TEST_DRIVER"

func TestMain(m *testing.M) {
	if os.Getenv(driverVariable) != "" {
		drive(os.Args[1], os.Args[2:])
		return
	}
	testenv.DefaultParallel(8, 8)
	defer testenv.RemoveBinary()
	m.Run()
}

func drive(command string, args []string) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	defer awaitEndOfInput()
	defer func() {
		switch err, failed := recover().(error); {
		case ctx.Err() != nil:
			fmt.Println("aborted")
		case failed:
			fmt.Fprintln(os.Stderr, err)
			fmt.Println("error", describe(err))
		}
	}()
	c := must(api.NewClientFromEnv(""))
	switch command {
	case "lock":
		driveLock(ctx, c, args[0], must(strconv.Atoi(args[1])), must(strconv.Atoi(args[2])), must(strconv.Atoi(args[3])))
	case "limited":
		driveLimited(ctx, c, args[0], args[1], args[2:])
	case "once":
		driveOnce(ctx, c, args[0], must(strconv.Atoi(args[1])))
	case "count":
		driveCount(ctx, c, args[0], must(strconv.Atoi(args[1])))
	case "adapter":
		driveAdapter(ctx, c)
	case "services":
		driveServices(ctx, c)
	case "watch":
		printChanges(c.FollowService(ctx, args[0], api.ServicesQuery{Eligible: true}, api.FollowOptions{}), func(g api.ServiceGroup) []any {
			words := []any{"ports"}
			for _, instance := range g.Instances {
				words = append(words, instance.Port)
			}
			return words
		})
	case "watch-members":
		printChanges(c.FollowMembers(ctx, api.MembersQuery{}, api.FollowOptions{}), func(list api.Members) (words []any) {
			for _, m := range list.Members {
				words = append(words, m.Name, m.State)
			}
			return words
		})
	}
}

func awaitEndOfInput() { _, _ = io.Copy(io.Discard, os.Stdin) }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// describe returns the error class and type that the Python and Node clients would report for err.
func describe(err error) string {
	p, ok := errors.AsType[*api.Problem](err)
	if !ok {
		return "Unavailable unreachable"
	}
	classes := map[api.Kind]string{api.KindRedis: "Unavailable", api.KindNoMatch: "NoPeer", api.KindLockHeld: "LockTimeout", api.KindLockLost: "LockLost"}
	return fmt.Sprint(cmp.Or(classes[p.Kind()], "PeerError"), " ", p.Kind())
}

func driveLock(ctx context.Context, c *api.Client, name string, ttl, wait, slots int) {
	o := api.LockOptions{TTL: time.Duration(ttl) * time.Millisecond, Slots: slots}
	if wait >= 0 {
		o.Wait = cmp.Or(time.Duration(wait)*time.Millisecond, -1)
	}
	if slots < 0 {
		o.Slots = 0
		o.Shared = true
	}
	check(c.Do(ctx, name, o, func(ctx context.Context, fence uint64) error {
		fmt.Println("acquired", fence)
		inputEnded := make(chan struct{})
		go func() {
			awaitEndOfInput()
			close(inputEnded)
		}()
		select {
		case <-inputEnded:
		case <-ctx.Done():
			fmt.Println("lost")
		}
		return nil
	}))
	fmt.Println("released")
}

func driveLimited(ctx context.Context, c *api.Client, call, behavior string, numbers []string) {
	slots := must(strconv.Atoi(numbers[2]))
	o := api.LockOptions{
		TTL: must(time.ParseDuration(numbers[0] + "ms")), AtMost: must(time.ParseDuration(numbers[1] + "ms")),
		Slots: max(slots, 0), Shared: slots < 0,
	}
	work := func(ctx context.Context, fence uint64) error {
		fmt.Println("acquired", fence)
		input, gotLine := context.WithCancel(context.Background())
		go func() {
			_, _ = fmt.Scanln()
			gotLine()
		}()
		switch behavior {
		case "hang":
			<-input.Done()
		case "obey":
			<-ctx.Done()
		default:
			for retry.Sleep(input, 50*time.Millisecond) {
				api.Extend(ctx)
			}
		}
		api.Extend(ctx)
		fmt.Println(map[bool]string{true: "held", false: "lost"}[ctx.Err() == nil])
		return nil
	}
	check(c.Do(ctx, "bystander", api.LockOptions{TTL: time.Minute}, func(ctx context.Context, _ uint64) error {
		api.Extend(ctx)
		err := c.Do(ctx, "demo", o, work)
		for call == "lead" && err != nil {
			err = c.Do(ctx, "demo", o, work)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			fmt.Println("error", describe(err))
		}
		return nil
	}))
	fmt.Println("bystander released")
}

func driveOnce(ctx context.Context, c *api.Client, name string, atLeast int) {
	o := api.LockOptions{TTL: time.Minute, Wait: -1, AtLeast: time.Duration(atLeast) * time.Millisecond}
	check(c.Do(ctx, name, o, func(context.Context, uint64) error {
		fmt.Println("running", name)
		awaitEndOfInput()
		return nil
	}))
	fmt.Println("released")
}

func driveCount(ctx context.Context, c *api.Client, file string, times int) {
	var tasks sync.WaitGroup
	for range 2 {
		tasks.Go(func() {
			for range times {
				check(c.Do(ctx, "counter", api.LockOptions{}, func(context.Context, uint64) error {
					number := must(strconv.Atoi(string(must(os.ReadFile(file)))))
					time.Sleep(time.Millisecond)
					return os.WriteFile(file, fmt.Append(nil, number+1), 0o600)
				}))
			}
		})
	}
	tasks.Wait()
	fmt.Println("counted")
}

func driveServices(ctx context.Context, c *api.Client) {
	next := func(service string, tags ...string) api.NextPeer {
		return must(c.Next(ctx, api.NextQuery{Service: service, ServiceTags: tags})).Peers[0]
	}
	fmt.Println(must(c.Status(ctx)).Node.Name, must(c.Members(ctx, api.MembersQuery{})).Members[0].State, next("").Name)
	check(c.Register(ctx, "web", api.Registration{ID: "one", Port: 81}))
	check(c.Register(ctx, "web", api.Registration{ID: "two", Port: 82, Addr: "::1", Tags: []string{"canary"}}))
	ports := []uint16{next("web").Port, next("web").Port, next("web").Port, next("web").Port}
	slices.Sort(ports)
	canary := next("web", "canary")
	fmt.Println(strings.Trim(fmt.Sprint(ports), "[]"), net.JoinHostPort(canary.Addr, fmt.Sprint(canary.Port)))
	check(c.Deregister(ctx, "one"))
	for _, instance := range must(c.Service(ctx, "web", api.ServicesQuery{})).Instances {
		fmt.Println(instance.ID)
	}
	check(c.Deregister(ctx, "two"))
	next("web")
}

func printChanges[T any](lists iter.Seq2[T, error], words func(T) []any) {
	last := ""
	for list, err := range lists {
		if line := fmt.Sprintln(words(list)...); err == nil && line != last {
			last = line
			fmt.Print(line)
		}
	}
}
