package balance_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/selector"
)

// webServers starts two instances of web, each with its own agent. It returns once the first agent
// knows about both.
func webServers() (agentAddr string, programs []*httptest.Server, stop func()) {
	var agents []*agent.Agent
	for _, name := range []string{"anna", "bert"} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "%s%s by %s", r.Host, r.URL.Path, name)
		}))
		programs = append(programs, s)
		port := s.Listener.Addr().(*net.TCPAddr).Port

		cfg := agent.DefaultConfig()
		cfg.Name = name
		cfg.Bind = "127.0.0.1:0"
		cfg.HTTP.Addr = "127.0.0.1:0"
		cfg.Services = []agent.ServiceConfig{{Name: "web", Port: uint16(port)}}
		if len(agents) > 0 {
			cfg.Join = []string{agents[0].GossipAddr()}
		}
		a, err := agent.Start(cfg)
		if err != nil {
			panic(err)
		}
		agents = append(agents, a)
	}
	client, err := api.NewClient(agents[0].HTTPAddr())
	if err != nil {
		panic(err)
	}
	defer client.Close()
	for g := range client.FollowService(context.Background(), "web", api.ServicesQuery{}, api.FollowOptions{}) {
		if g.Eligible == 2 {
			break
		}
	}
	return agents[0].HTTPAddr(), programs, func() {
		for i, a := range agents {
			_ = a.Stop(context.Background())
			programs[i].Close()
		}
	}
}

// This program sends requests to the web service, on whichever hosts it runs.
func Example() {
	addr, programs, stop := webServers()
	defer stop()

	// Omit Agent if the local agent listens on its default address.
	web, err := balance.Start(balance.Config{Service: "web", Agent: addr})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer web.Close()
	if err := web.Ready(context.Background()); err != nil { // optional: requests wait too
		fmt.Println(err)
		return
	}

	client := http.Client{Transport: balance.NewTransport(web), Timeout: 10 * time.Second}
	get := func() {
		resp, err := client.Get("http://web/hello")
		if err != nil {
			fmt.Println(err)
			return
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		fmt.Println(string(body), err)
	}
	counts := map[string]int{}
	for range 4 {
		p, err := web.Next()
		if err != nil {
			fmt.Println(err)
			return
		}
		counts[p.Name]++
	}
	fmt.Println(counts)

	// When one server crashes, requests go to the other server.
	programs[0].Close()
	get()
	get()
	// Output:
	// map[anna:2 bert:2]
	// web/hello by bert <nil>
	// web/hello by bert <nil>
}

// For protocols other than HTTP, pick a peer, call it, and report the outcome.
func ExampleWatch_Next() {
	addr, _, stop := webServers()
	defer stop()
	web, err := balance.Start(balance.Config{Service: "web", Agent: addr})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer web.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	peer, err := web.NextWait(ctx) // Next does not wait
	if err != nil {
		fmt.Println(err)
		return
	}
	began := time.Now()
	conn, err := net.Dial("tcp", peer.HostPort())
	web.Report(peer, err, time.Since(began))
	if err == nil {
		conn.Close()
	}
	fmt.Println(peer.Service, err)
	// Output:
	// web <nil>
}

// If the agent is unreachable there are no peers to select, and the error explains why.
func ExampleNoPeersError() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		fmt.Println(err)
		return
	}
	l.Close() // nothing listens on this port now
	web, err := balance.Start(balance.Config{Service: "web", Agent: l.Addr().String()})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer web.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	_, err = web.NextWait(ctx)
	if none, ok := errors.AsType[*balance.NoPeersError](err); ok {
		fmt.Println(none.Service, none.Age < 0, none.Known)
	}
	fmt.Println(errors.Is(err, selector.ErrNoPeers), errors.Is(err, context.DeadlineExceeded))
	// Output:
	// web true 0
	// true true
}

// Requests with the same key go to the same peer. Use All to find a fallback if that peer fails.
func ExampleWatch_NextFor() {
	addr, _, stop := webServers()
	defer stop()
	web, err := balance.Start(balance.Config{Service: "web", Agent: addr, Policy: selector.ByKey})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer web.Close()
	if err := web.Ready(context.Background()); err != nil {
		fmt.Println(err)
		return
	}
	first, err := web.NextFor("user-42")
	if err != nil {
		fmt.Println(err)
		return
	}
	again, err := web.NextFor("user-42")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(first == again)

	// Take counts the request as in flight until Done, which load-aware policies rely on.
	turn, err := web.Take(selector.Want{Key: "user-42", Exclude: []string{first.Name}})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(turn.Peer == first)
	turn.Done(nil, 5*time.Millisecond)
	n := 0
	for range web.All() {
		n++
	}
	fmt.Println(n, len(web.Explain(selector.Want{})), web.Selector().Len())
	view := web.View()
	fmt.Println(view.Known, view.Age() < time.Minute, view.Err)
	// Output:
	// true
	// false
	// 2 2 2
	// 2 true <nil>
}

// Use DialContext in a custom Base transport, such as one for TLS, to detect a dead host within
// seconds.
func ExampleDialContext() {
	addr, _, stop := webServers()
	defer stop()
	web, err := balance.Start(balance.Config{Service: "web", Agent: addr})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer web.Close()

	transport := balance.NewTransport(web)
	transport.Base = &http.Transport{DialContext: balance.DialContext, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 100}
	client := http.Client{Transport: transport}
	defer client.CloseIdleConnections()
	resp, err := client.Get("http://web/hello")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer resp.Body.Close()
	fmt.Println(resp.Status)
	// Output: 200 OK
}

// The Transport tries several peers. If none responds, the error lists every attempt.
func ExampleTransport() {
	addr, programs, stop := webServers()
	defer stop()
	web, err := balance.Start(balance.Config{Service: "web", Agent: addr})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer web.Close()

	transport := balance.NewTransport(web)
	transport.TryTimeout = 2 * time.Second
	client := http.Client{Transport: transport}
	defer client.CloseIdleConnections()
	for _, p := range programs {
		p.Close()
	}
	_, err = client.Get("http://web/hello")
	if tried, ok := errors.AsType[*balance.TriedError](err); ok {
		fmt.Println(tried.Service, len(tried.Tries))
	}
	// Output: web 2
}
