//go:build unix

package api_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
)

// startAgent starts an agent and Redis, and returns the agent's Unix socket. On a host that already
// runs an agent, just call NewClient("").
func startAgent() (socket string, stop func()) {
	dir, err := os.MkdirTemp("", "peer")
	if err != nil {
		panic(err)
	}
	redis := miniredis.NewMiniRedis()
	redis.RequireAuth("example") // keeps out clients of an earlier test on the same port
	if err := redis.Start(); err != nil {
		panic(err)
	}
	cfg := agent.DefaultConfig()
	cfg.Name = "anna"
	cfg.Bind = "127.0.0.1:0"
	cfg.Redis.URL = "redis://:example@" + redis.Addr()
	cfg.HTTP.Addr = "none"
	cfg.HTTP.Socket = filepath.Join(dir, "peer.sock")
	a, err := agent.Start(cfg)
	if err != nil {
		panic(err)
	}
	return a.Socket(), func() {
		_ = a.Stop(context.Background())
		redis.Close()
		_ = os.RemoveAll(dir)
	}
}

// A program registers itself as a service, and other programs select one of its
// instances.
func Example() {
	socket, stop := startAgent()
	defer stop()
	client, err := api.NewClient(socket)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	ctx := context.Background()

	if err := client.Register(ctx, "web", api.Registration{Port: 8080}); err != nil {
		fmt.Println(err)
		return
	}
	next, err := client.Next(ctx, api.NextQuery{Service: "web"})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(next.Peers[0].Name, next.Peers[0].Port)

	// Programs should check a Problem's kind. Its text and suggested fix are meant for people.
	_, err = client.Next(ctx, api.NextQuery{Service: "mail"})
	if p, ok := errors.AsType[*api.Problem](err); ok {
		fmt.Println(p.Kind(), p.Status)
	}
	// Output:
	// anna 8080
	// no-match 503
}

// FollowService yields a service's instances now and after every change.
func ExampleClient_FollowService() {
	socket, stop := startAgent()
	defer stop()
	client, err := api.NewClient(socket)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	ctx := context.Background()

	for web, err := range client.FollowService(ctx, "web", api.ServicesQuery{Eligible: true}, api.FollowOptions{}) {
		if err != nil {
			fmt.Println(err) // keep using the last list
			continue
		}
		fmt.Println("instances:", len(web.Instances))
		if len(web.Instances) > 0 {
			break
		}
		if err := client.Register(ctx, "web", api.Registration{Port: 8080}); err != nil {
			fmt.Println(err)
			return
		}
	}
	// Output:
	// instances: 0
	// instances: 1
}

// The agent renews the lock for as long as this program is running and connected.
func ExampleClient_Hold() {
	socket, stop := startAgent()
	defer stop()
	client, err := api.NewClient(socket)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()

	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	deploy := func(ctx context.Context, fence uint64) { fmt.Println("deploying", fence > 0, ctx.Err()) }
	for e, err := range client.Hold(ctx, "deploy", api.LockOptions{}) {
		switch {
		case ctx.Err() != nil: // the job has finished
		case err != nil:
			fmt.Println(err)
		case e.Type == api.HoldAcquired:
			work.Go(func() {
				defer cancel() // releases the lock
				deploy(ctx, e.Fence)
			})
		case e.Type == api.HoldLost:
			fmt.Println("lock lost:", e.Reason)
			cancel()
		}
	}
	cancel() // stop the job, no matter why the hold ended
	work.Wait()
	// Output: deploying true <nil>
}

// With Acquire, the program must renew the lock itself before Lease.Deadline.
func ExampleClient_Acquire() {
	socket, stop := startAgent()
	defer stop()
	client, err := api.NewClient(socket)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	ctx := context.Background()

	lease, err := client.Acquire(ctx, "deploy", api.LockOptions{Command: "deploy.sh"})
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = client.Acquire(ctx, "deploy", api.LockOptions{}) // does not wait by default
	var p *api.Problem
	if errors.As(err, &p) && p.Kind() == api.KindLockHeld {
		fmt.Println("held by", p.Holder.Node, p.Holder.Command)
	}
	if lease, err = client.Renew(ctx, lease); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(client.Release(ctx, lease))
	// Output:
	// held by anna deploy.sh
	// <nil>
}

// newClient starts an agent for an example and returns a client for it.
func newClient() (client *api.Client, stop func()) {
	socket, stopAgent := startAgent()
	client, err := api.NewClient(socket)
	if err != nil {
		panic(err)
	}
	return client, func() { client.Close(); stopAgent() }
}

// A server reports its own health and load. If it stops reporting for longer than its TTL, every
// host takes it out of rotation.
func ExampleClient_Register() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	const name = "web"
	if !api.HasDNSName(name) {
		fmt.Println("clients that use DNS will not find", name)
	}
	check := api.ServiceCheck{TTLMS: 30_000}
	if err := client.Register(ctx, name, api.Registration{Port: 8080, Check: &check}); err != nil {
		fmt.Println(err)
		return
	}
	// Every few seconds:
	err := client.Pass(ctx, name, api.PassRequest{Health: api.HealthPassing})
	if err = errors.Join(err, client.SetLoad(ctx, name, 0.3)); err != nil {
		fmt.Println(err)
		return
	}

	web, err := client.Service(ctx, name, api.ServicesQuery{Eligible: true})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(len(web.Instances), web.Instances[0].Health)
	if err := client.Deregister(ctx, name); err != nil { // before exiting
		fmt.Println(err)
	}
	all, err := client.Services(ctx, api.ServicesQuery{})
	fmt.Println(len(all.Services), err)
	// Output:
	// 1 passing
	// 0 <nil>
}

// A script asks the agent for an instance, and then reports how its request went. Programs that
// send many requests should use package balance, which calls Outcomes for them.
func ExampleClient_Report() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()
	if err := client.Register(ctx, "web", api.Registration{Port: 8080}); err != nil {
		fmt.Println(err)
		return
	}
	next, err := client.Next(ctx, api.NextQuery{Service: "web"})
	if err != nil {
		fmt.Println(err)
		return
	}
	p := next.Peers[0]
	fmt.Println(client.Report(ctx, api.NextReport{Name: p.Name, Service: p.Service, OK: true, LatencyMS: 12}))
	fmt.Println(client.Outcomes(ctx, "web", api.Outcomes{Instances: []api.InstanceOutcomes{{Node: p.Name, Requests: 100, Failed: 2}}}))
	// Output:
	// <nil>
	// <nil>
}

// A deployment drains the host, tags it with the new version, and broadcasts an event.
func ExampleClient_Drain() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	if err := client.Drain(ctx, "", "deploys v2"); err != nil {
		fmt.Println(err)
		return
	}
	// Now replace the program.
	tags, err := client.ChangeTags(ctx, api.TagsRequest{Set: map[string]string{"release": "v2"}})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(tags.Tags[0].Key, *tags.Tags[0].Value, tags.Tags[0].Origin)
	if err := client.Undrain(ctx, ""); err != nil {
		fmt.Println(err)
	}
	if _, err := client.Send(ctx, api.SendRequest{Name: "deployed", Payload: "v2"}); err != nil {
		fmt.Println(err)
		return
	}

	// Follow resumes after the last event that the program handled. The event's ID can be stored as
	// text.
	last, err := api.ParseEventID(api.EventID{}.String())
	if err != nil {
		fmt.Println(err)
	}
	for e, err := range client.Follow(ctx, last) {
		if err != nil {
			fmt.Println(err)
			continue
		}
		last = e.ID()
		if e.Type == api.EventUser {
			fmt.Println(e.Member.Name, e.User.Name, e.User.Payload)
			break
		}
	}
	// Output:
	// release v2 runtime
	// anna deployed v2
}

// FollowMembers yields the members now and after every change.
func ExampleClient_FollowMembers() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	alive := api.MembersQuery{States: []api.State{api.StateAlive}}
	for members, err := range client.FollowMembers(ctx, alive, api.FollowOptions{}) {
		if err != nil {
			fmt.Println(err)
			continue
		}
		for _, m := range members.Members {
			fmt.Println(m.Name, m.State)
		}
		break
	}
	_, err := client.Join(ctx, []string{"127.0.0.1:1"})
	var p *api.Problem
	fmt.Println(errors.As(err, &p) && p.Kind() == api.KindJoinFailed)
	err = client.Forget(ctx, "anna")
	fmt.Println(errors.As(err, &p) && p.Kind() == api.KindLiving)
	_, err = client.ForgetFailed(ctx) // succeeds even if no member has failed
	fmt.Println(err)
	// Output:
	// anna alive
	// true
	// true
	// <nil>
}

// A monitoring program asks an agent for its status.
func ExampleClient_Status() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	live, err := client.Live(ctx) // if this fails, restart the agent
	fmt.Println(live.OK, err)
	ready, err := client.Ready(ctx) // if this fails, send no work to this host
	fmt.Println(ready.OK, err)
	status, err := client.Status(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, w := range status.Warnings {
		_ = w.Fix // tell the operator
	}
	if _, err := client.Logs(ctx, api.LogsQuery{Level: api.LevelError}); err != nil {
		fmt.Println(err)
	}
	fmt.Println(status.Node.Name, status.Cluster.Alive)
	// Output:
	// true <nil>
	// true <nil>
	// anna 1
}

// An operator finds out who holds a lock, and then forces its release.
func ExampleClient_ForceRelease() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	lease, err := client.Acquire(ctx, "report", api.LockOptions{Command: "report.sh"})
	if err != nil {
		fmt.Println(err)
		return
	}
	// Keep other hosts from repeating the job within the next minute.
	if lease, err = client.KeepAtLeast(ctx, lease, time.Minute); err != nil {
		fmt.Println(err)
		return
	}
	locks, err := client.Locks(ctx)
	fmt.Println(len(locks.Locks), err)
	lock, err := client.Lock(ctx, "report")
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, hold := range lock.Holds() { // a semaphore can have several holders
		fmt.Println(hold.Command, hold.Fence == lease.Fence)
	}
	released, err := client.ForceRelease(ctx, "report")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(released.Holder.Command)
	// Output:
	// 1 <nil>
	// report.sh true
	// report.sh
}

// A program announces the shard whose lock it holds. Package agent/shard automates this.
func ExampleClient_Stand() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	campaign, err := client.Stand(ctx, "mail", api.Candidacy{ID: "first", Shards: 4})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer campaign.Close()
	shard := api.ShardOf("anna@example.com", 4)
	lease, err := client.Acquire(ctx, fmt.Sprint("mail/", shard), api.LockOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Release(ctx, lease) // a longer job must also call Renew
	campaign.Own([]api.Owned{{Shard: shard, Fence: lease.Fence}})
	for c := campaign.Election().Candidates; len(c) == 0 || len(c[0].Owned) == 0; c = campaign.Election().Candidates {
		<-campaign.Changed()
	}
	set, err := client.ShardSet(ctx, "mail")
	fmt.Println(set.Unowned, err)
	all, err := client.Shards(ctx)
	fmt.Println(len(all.Elections), err)
	// Output:
	// [0 1 3] <nil>
	// 1 <nil>
}

// To test a program without an agent, point the client at a fake server.
func ExampleNewClient() {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("service") != "web" {
			p := api.KindNoMatch.Problem("no such service", "start one")
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(p.Status)
			_ = json.NewEncoder(w).Encode(p)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(api.Next{Schema: api.SchemaNext, Peers: []api.NextPeer{{Name: "anna", Port: 8080}}})
	}))
	defer agent.Close()

	// A remote agent requires a token and TLS. The file paths come from environment variables.
	options, err := api.CredentialsOf(os.Getenv).Options()
	if err != nil {
		fmt.Println(err)
		return
	}
	client, err := api.NewClient(agent.URL, append(options, api.WithTimeout(5*time.Second))...)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	next, err := client.Next(context.Background(), api.NextQuery{Service: "web"})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(next.Peers[0].Name)
	_, err = client.Next(context.Background(), api.NextQuery{Service: "mail"})
	fmt.Println(err)
	// Output:
	// anna
	// no live peer matches: no such service
}

// Use Raw to get an undecoded response, or to call a route that has no client method.
func ExampleClient_Raw() {
	client, stop := newClient()
	defer stop()

	query := api.MembersQuery{Name: "a*"}.Values()
	body, err := client.Raw(context.Background(), http.MethodGet, "/v1/members", query, nil)
	fmt.Println(json.Valid(body), err)
	_, err = client.Raw(context.Background(), http.MethodGet, "/v1/locks/"+api.PathSegment("deploy/web"), nil, nil)
	var p *api.Problem
	fmt.Println(errors.As(err, &p) && p.Kind() == api.KindNoLock)
	// Output:
	// true <nil>
	// true
}

// An operator changes the settings of a running agent.
func ExampleClient_SetLogLevel() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	level, err := client.SetLogLevel(ctx, api.LogLevel{Level: api.LevelDebug, ForMS: 60_000})
	fmt.Println(level.Level, err)
	settings, err := client.Settings(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, s := range settings.Settings {
		if s.Path == "name" {
			fmt.Println(s.Value)
		}
	}
	var p *api.Problem
	if _, err = client.Reload(ctx); errors.As(err, &p) {
		fmt.Println(p.Kind()) // this agent has no configuration file
	}
	if _, err = client.ChangeKeyring(ctx, api.KeyringRequest{Op: api.KeyringRotate}); errors.As(err, &p) {
		fmt.Println(p.Kind()) // this agent has no gossip key
	}
	keys, err := client.Keyring(ctx)
	fmt.Println(keys.Encrypted, err)
	// Output:
	// debug <nil>
	// anna
	// not-reloadable
	// keys-not-changed
	// false <nil>
}

// Connect to an agent on another host with a token and TLS.
func ExampleWithToken() {
	agent := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Println(r.Header.Get("Authorization"))
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(api.Health{OK: true})
	}))
	defer agent.Close()

	trust := agent.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	client, err := api.NewClient(agent.URL, api.WithToken("secret"), api.WithTLS(&tls.Config{RootCAs: trust}))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	ready, err := client.Ready(context.Background())
	fmt.Println(ready.OK, err)
	// Output:
	// Bearer secret
	// true <nil>
}
