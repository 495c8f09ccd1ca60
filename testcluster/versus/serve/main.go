//go:build linux

// Command serve compares the cost of peer's DNS and HTTP responses with Consul's. It prints a
// Markdown table of responses per second of the agent's CPU time, a measure that depends little on
// the load generator or on noise.
//
//	go run ./serve PEER CONSUL
//
// Each product is one process on loopback; Consul runs with -dev, as its own server. The instances are
// registered through Consul's API, without checks. Both products keep their defaults, so Consul's DNS
// answers have three instances, and peer's as many as fit into 512 bytes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
)

var (
	rounds   = flag.Int("n", 3, "the number of rounds, of which the median is shown")
	duration = flag.Duration("t", time.Second, "the length of each measurement")
)

// clients is the number of requests in flight.
const clients = 8

// A request creates the function that one client calls to query p once.
type request struct {
	name      string
	newClient func(p *product) (ask func() error, err error)
}

var requests = []request{
	{"DNS A", dnsClient(dns.TypeA)},
	{"DNS SRV", dnsClient(dns.TypeSRV)},
	{"HTTP /v1/health/service", healthClient},
}

func main() {
	log.SetFlags(0)
	flag.Parse()
	if flag.NArg() != 2 {
		log.Fatal("usage: serve [-n ROUNDS] [-t DURATION] PEER CONSUL")
	}
	if err := run(flag.Arg(0), flag.Arg(1)); err != nil {
		log.Fatal(err)
	}
}

func run(peerBinary, consulBinary string) error {
	ours, err := startPeer(peerBinary)
	if err != nil {
		return err
	}
	defer ours.stop()
	consul, err := startConsul(consulBinary)
	if err != nil {
		return err
	}
	defer consul.stop()

	fmt.Println("| answers for each CPU second | instances | ours | Consul | ours ÷ Consul | our cost ÷ that with 10 |\n|---|---|---|---|---|---|")
	withTen := map[string]float64{}
	for _, instances := range []int{10, 100, 400} { // close to the limit for one host
		if err := errors.Join(ours.register(instances), consul.register(instances)); err != nil {
			return err
		}
		for _, r := range requests {
			rates, err := medianRates(r, ours, consul)
			if err != nil {
				return fmt.Errorf("%s, %d instances: %w", r.name, instances, err)
			}
			if instances == 10 {
				withTen[r.name] = rates[0]
			}
			fmt.Printf("| %s | %d | %.0f | %.0f | %.1f | %.1f |\n", r.name, instances, rates[0], rates[1], rates[0]/rates[1], withTen[r.name]/rates[0])
		}
	}
	return nil
}

// medianRates measures the products in turn, and returns the median of each.
func medianRates(r request, products ...*product) ([]float64, error) {
	samples := make([][]float64, len(products))
	for range *rounds {
		for i, p := range products {
			rate, err := answersPerCPUSecond(p, r)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", p.domain, err)
			}
			samples[i] = append(samples[i], rate)
		}
	}
	var medians []float64
	for _, rates := range samples {
		slices.Sort(rates)
		medians = append(medians, rates[len(rates)/2])
	}
	return medians, nil
}

func answersPerCPUSecond(p *product, r request) (float64, error) {
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	var answers atomic.Int64
	var running sync.WaitGroup
	before := p.cpuTime()
	end := time.Now().Add(*duration)
	for range clients {
		running.Go(func() {
			ask, err := r.newClient(p)
			for err == nil && ctx.Err() == nil && time.Now().Before(end) {
				err = ask()
				answers.Add(1)
			}
			if err != nil {
				fail(err)
			}
		})
	}
	running.Wait()
	return float64(answers.Load()) / (p.cpuTime() - before).Seconds(), context.Cause(ctx)
}

func dnsClient(qtype uint16) func(*product) (func() error, error) {
	return func(p *product) (func() error, error) {
		client := dns.Client{Timeout: 10 * time.Second}
		conn, err := client.Dial(p.dnsAddr)
		query := new(dns.Msg).SetQuestion("web.service."+p.domain+".", qtype)
		return func() error {
			answer, _, err := client.ExchangeWithConn(query, conn)
			if err == nil && len(answer.Answer) == 0 {
				return fmt.Errorf("no records: %v", answer)
			}
			return err
		}, err
	}
}

func healthClient(p *product) (func() error, error) {
	client := http.Client{Transport: new(http.Transport)}
	return func() error {
		res, err := client.Get("http://" + p.httpAddr + "/v1/health/service/web?passing")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		size, err := io.Copy(io.Discard, res.Body)
		if err == nil && (res.StatusCode != http.StatusOK || size < 100) {
			return fmt.Errorf("%s, with %d bytes", res.Status, size)
		}
		return err
	}, nil
}
