// Dispatcher sends tasks to three workers, one of which is killed. Run it beside `peer dev`.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/selector"
)

func main() {
	byKey := flag.Bool("by-key", false, "send all tasks of a customer to the same worker")
	flag.Parse()
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt) // after Ctrl-C, the tasks in flight finish
	agent := must(api.NewClientFromEnv(""))
	must(agent.Status(context.Background())) // says what to do if no agent is running
	if flag.Arg(0) == "work" {
		work(agent, flag.Arg(1), flag.Arg(2), must(os.OpenFile(flag.Arg(3), os.O_APPEND|os.O_WRONLY, 0)))
	} else if !dispatch(ctx, agent, *byKey) {
		os.Exit(1)
	}
}

func dispatch(ctx context.Context, agent *api.Client, byKey bool) (allAppliedOnce bool) {
	service := fmt.Sprint("dispatcher-", os.Getpid())     // each run has workers of its own
	defer agent.Deregister(context.Background(), service) // the killed worker, which would count as an outage
	ledger := must(os.CreateTemp("", "ledger")).Name()    // stands in for your database
	defer os.Remove(ledger)
	for _, name := range []string{"worker-1", "worker-2", "worker-3"} {
		worker := exec.Command(must(os.Executable()), "work", service, name, ledger)
		worker.Stdout, worker.Stderr = os.Stdout, os.Stderr
		defer worker.Wait()
		defer must(worker.StdinPipe()).Close()
		must(worker, worker.Start())
	}
	policy := map[bool]selector.Policy{false: selector.RoundRobin, true: selector.ByKey}[byKey]
	noWarmUp := func(c *selector.Config[*balance.Peer]) { c.SlowStart = 0 } // new workers get a full share
	workers := must(balance.Start(balance.Config{Service: service, Policy: policy, Tune: noWarmUp}))
	for len(workers.View().Peers) < 3 && ctx.Err() == nil { // the agent keeps this list of live workers up to date
		time.Sleep(50 * time.Millisecond)
	}
	transport := balance.NewTransport(workers) // picks a worker, and retries a failed PUT on another
	transport.Key = func(r *http.Request) string { return r.URL.Query().Get("customer") }
	sent := 0
	for ; sent < 12 && ctx.Err() == nil; sent += 3 {
		var wg sync.WaitGroup // three tasks at a time compete for the lock
		for i, customer := range []string{"anna", "boris", "chen"} {
			url := fmt.Sprintf("http://%s/tasks/%d?customer=%s", service, sent+i+1, customer)
			wg.Go(func() { must(transport.RoundTrip(must(http.NewRequest("PUT", url, nil)))).Body.Close() })
		}
		wg.Wait()
	}
	applied := strings.Fields(string(must(os.ReadFile(ledger))))
	distinct := len(slices.Compact(slices.Sorted(slices.Values(applied))))
	fmt.Printf("%d tasks sent: %d lost, %d applied twice\n", sent, sent-distinct, len(applied)-distinct)
	return distinct == 12 && len(applied) == 12
}

// work serves tasks, and adds each task's ID to the ledger unless it is already there.
func work(agent *api.Client, service, name string, ledger *os.File) {
	http.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("PUT /tasks/{id}", func(w http.ResponseWriter, r *http.Request) {
		id, customer := r.PathValue("id"), r.URL.Query().Get("customer")
		err := agent.Do(r.Context(), service, api.LockOptions{TTL: 5 * time.Second}, func(context.Context, uint64) error {
			applied := strings.Fields(string(must(os.ReadFile(ledger.Name()))))
			if slices.Contains(applied, id) {
				fmt.Printf("%s skips the retry of task %s, which is already applied\n", name, id)
				return nil
			}
			must(fmt.Fprintln(ledger, id))
			fmt.Printf("%s applies task %s for %s; the total is %d\n", name, id, customer, len(applied)+1)
			if id == "7" { // the worst moment: the task is applied, and the front end does not know
				fmt.Println(name, "is killed before it responds; its lock is free again within 5 s")
				return must(os.FindProcess(os.Getpid())).Kill()
			}
			return nil
		})
		if err != nil {
			log.Print(err)
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go http.Serve(listener, nil)
	port := listener.Addr().(*net.TCPAddr).AddrPort().Port()
	check := &api.ServiceCheck{HTTP: fmt.Sprintf("http://127.0.0.1:%d/health", port), IntervalMS: 5000} // detects a hang
	instance := api.Registration{ID: service + "-" + name, Port: port, Check: check, ExpireAfterMS: 10_000}
	defer must(agent.Announce(context.Background(), service, instance)).Close()
	fmt.Scanln() // returns when the front end closes our input, or dies
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
