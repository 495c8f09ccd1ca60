package agent_test

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
)

// Embed an agent in your program, and query it with package api.
func Example() {
	cfg := agent.DefaultConfig()
	cfg.Name = "anna"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "127.0.0.1:0" // any free ports
	cfg.Services = []agent.ServiceConfig{{Name: "web", Port: 8080}}
	if err := cfg.WaitForNetwork(context.Background()); err != nil { // for a program that starts at boot
		fmt.Println(err)
		return
	}
	a, err := agent.Start(cfg)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer a.Stop(context.Background())

	client, err := api.NewClient(a.HTTPAddr())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	status, err := client.Status(context.Background())
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(status.Node.Name, status.Node.State, status.Cluster.Alive)
	// Output: anna alive 1
}

// Load an embedded agent's settings from peer.yaml, environment variables and flags.
func ExampleLoad() {
	environ := []string{"PEER_NAME=anna", "PEER_REDSI_URL=redis://10.0.0.9"} // or os.Environ()
	fmt.Println(len(agent.StrayVariables(environ)), "variable is unknown")
	flags := map[string][]string{}
	for _, s := range agent.Settings() { // each has a flag, a variable and a description
		if s.Flag == "bind" {
			flags[s.Flag] = []string{"127.0.0.1:7946"}
		}
	}
	e, err := agent.Load(agent.Sources{Environ: environ, Flags: flags})
	if err != nil {
		fmt.Println(err) // lists every error with its location and fix
		return
	}
	for _, w := range e.Config.Warnings() { // valid, but probably unintended
		fmt.Println(w)
	}
	for _, v := range e.Values {
		if v.Path == "name" || v.Path == "bind" {
			fmt.Println(v.Path, v.Text, "from", v.From)
		}
	}
	// agent.Start(e.Config) starts the agent.
	file, err := e.YAML() // the same settings as a peer.yaml, without passwords
	fmt.Println(len(file) > 0, err)
	// Output:
	// 1 variable is unknown
	// the variable PEER_REDSI_URL sets nothing; did you mean PEER_REDIS_URL?
	// name anna from PEER_NAME
	// bind 127.0.0.1:7946 from --bind
	// true <nil>
}

// A program without an agent finds a service by DNS or by Consul's API.
func ExampleAgent_DNSAddr() {
	cfg := agent.DefaultConfig()
	cfg.Name = "anna"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "127.0.0.1:0"
	cfg.DNS.Addr = "127.0.0.1:0"
	cfg.Consul.Addr = "127.0.0.1:0"
	cfg.Services = []agent.ServiceConfig{{Name: "web", Port: 8080}}
	if err := cfg.Validate(); err != nil { // optional: Start also validates
		fmt.Println(err)
		return
	}
	a, err := agent.Start(cfg)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer a.Stop(context.Background())
	if err := a.Live(); err != nil {
		fmt.Println(err)
	}
	if ok, checks := a.Ready(); !ok {
		fmt.Println(checks)
	}

	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, a.DNSAddr())
	}}
	_, records, err := resolver.LookupSRV(context.Background(), "", "", "web.service.peer.")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(records[0].Port)
	resp, err := http.Get("http://" + a.ConsulAddr() + "/v1/health/service/web?passing")
	if err != nil {
		fmt.Println(err)
		return
	}
	resp.Body.Close()
	fmt.Println(resp.StatusCode)
	// Output:
	// 8080
	// 200
}

// Kill lets a test observe how a program behaves when a host crashes.
func ExampleAgent_Kill() {
	start := func(name string, join ...string) *agent.Agent {
		cfg := agent.DefaultConfig()
		cfg.Name = name
		cfg.Bind = "127.0.0.1:0"
		cfg.HTTP.Addr = "127.0.0.1:0"
		cfg.Join = join
		a, err := agent.Start(cfg)
		if err != nil {
			panic(err)
		}
		return a
	}
	anna := start("anna")
	defer anna.Stop(context.Background())
	bert := start("bert", anna.GossipAddr())
	defer bert.Kill()

	client, err := api.NewClient(anna.HTTPAddr())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	for members, err := range client.FollowMembers(context.Background(), api.MembersQuery{Name: "bert"}, api.FollowOptions{}) {
		if err != nil || len(members.Members) == 0 {
			continue
		}
		switch members.Members[0].State {
		case api.StateAlive:
			bert.Kill()
		case api.StateFailed:
			fmt.Println("bert has failed; members:", len(anna.Members().Members))
			return
		}
	}
	// Output: bert has failed; members: 2
}

// Diagnose explains why an agent cannot start.
func ExampleDiagnose() {
	l, err := net.Listen("tcp", "127.0.0.1:0") // simulates a port that is in use
	if err != nil {
		fmt.Println(err)
		return
	}
	defer l.Close()
	src := agent.Sources{Environ: []string{"PEER_BIND=127.0.0.1:0", "PEER_HTTP_ADDR=" + l.Addr().String()}}
	for _, f := range agent.Diagnose(context.Background(), src).Findings {
		fmt.Println(f.About, f.Code, f.Fix != "")
	}
	// Output: [settings] port true
}

// Read only the Redis settings, to use the same locks as the agent.
func ExampleReadConfigFor() {
	src := agent.Sources{Environ: []string{"PEER_REDIS_PREFIX=staging:", "PEER_FORGET_AFTER=soon"}}
	cfg, err := agent.ReadConfigFor(src, "redis")
	fmt.Println(cfg.Redis.Prefix, err)
	// Output: staging: <nil>
}

func ExampleReadConfig() {
	cfg, err := agent.ReadConfig(agent.Sources{Environ: []string{"PEER_REDIS_URL=redis://10.0.0.9:6379"}})
	if err != nil {
		fmt.Println(err)
		return
	}
	locks := cfg.Redis.Client() // for lockclient.Start
	fmt.Println(locks.URL)
	// Output: redis://10.0.0.9:6379
}
