package cluster_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/peerhq/peer/cluster"
)

// This example runs two members on one host. Across hosts, set Keys and set Bind to "0.0.0.0:PORT".
// If an agent runs on the same host, it uses the default port and the hostname, so choose a
// different port and name.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	anna, err := cluster.Start(cluster.Config{Name: "anna", Bind: "127.0.0.1:0"})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer anna.Close()
	defer anna.Leave(context.Background()) // runs first; Close without Leave looks like a crash
	bert, err := cluster.Start(cluster.Config{
		Name: "bert", Bind: "127.0.0.1:0",
		Seeds: []string{anna.Self().Addr.String()}, // any member will do
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer bert.Close()
	defer bert.Leave(context.Background())

	// show waits until anna sees n eligible members, and then prints every member.
	show := func(n int) {
		view := anna.View()
		for len(view.Eligible()) != n {
			if err := anna.Changed(ctx, view.Index); err != nil {
				fmt.Println(err)
				return
			}
			view = anna.View()
		}
		for _, m := range view.Members {
			fmt.Println(m.Name, m.State)
		}
	}
	show(2)
	if err := bert.Leave(ctx); err != nil {
		fmt.Println(err)
	}
	show(1)
	// Output:
	// anna alive
	// bert alive
	// anna alive
	// bert left
}

// OnEvent is called for every change. This example follows the events of one member.
func ExampleConfig_onEvent() {
	events := make(chan cluster.Event, 100)
	anna, err := cluster.Start(cluster.Config{
		Name: "anna", Bind: "127.0.0.1:0",
		OnEvent: func(e cluster.Event, _ *cluster.View) {
			if e.Member.Name == "bert" && e.Type != cluster.Updated {
				events <- e
			}
		},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer anna.Close()
	defer anna.Leave(context.Background())
	bert, err := cluster.Start(cluster.Config{Name: "bert", Bind: "127.0.0.1:0", Seeds: []string{anna.Self().Addr.String()}})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer bert.Close()
	defer bert.Leave(context.Background())

	fmt.Println((<-events).Type)
	if _, err := bert.Call("deploy", "v2.1", nil); err != nil { // an event for all members
		fmt.Println(err)
		return
	}
	e := <-events
	fmt.Println(e.Type, e.Call.Name, e.Call.Payload)
	if err := bert.Leave(context.Background()); err != nil {
		fmt.Println(err)
	}
	fmt.Println((<-events).Type)
	// Output:
	// joined
	// user_event deploy v2.1
	// left
}

// startTwo returns two members of the same cluster. Pass a key to encrypt their gossip.
func startTwo(keys ...[]byte) (anna, bert *cluster.Cluster, stop func()) {
	anna, err := cluster.Start(cluster.Config{Name: "anna", Bind: "127.0.0.1:0", Keys: keys})
	if err != nil {
		panic(err)
	}
	bert, err = cluster.Start(cluster.Config{Name: "bert", Bind: "127.0.0.1:0", Keys: keys, Seeds: []string{anna.Self().Addr.String()}})
	if err != nil {
		panic(err)
	}
	for anna.View().Count(cluster.Alive) < 2 || bert.View().Count(cluster.Alive) < 2 {
		time.Sleep(time.Millisecond)
	}
	return anna, bert, func() {
		for _, c := range []*cluster.Cluster{bert, anna} {
			if err := c.Leave(context.Background()); err != nil {
				fmt.Println(err)
			}
			c.Close()
		}
	}
}

// await waits until ok returns true for the named member in c's view.
func await(c *cluster.Cluster, name string, ok func(cluster.Member) bool) cluster.Member {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		view := c.View()
		if m := view.Lookup(name); len(m) > 0 && ok(m[0]) {
			return m[0]
		}
		if err := c.Changed(ctx, view.Index); err != nil {
			panic(err)
		}
	}
}

// A member announces its tags and services, and later drains so that it gets no new work.
func ExampleCluster_SetServices() {
	anna, bert, stop := startTwo()
	defer stop()

	tags := map[string]string{"zone": "east"}
	services := []cluster.Service{{Name: "web", Port: 8080, Weight: 2}}
	if err := cluster.ValidateRecord(tags, services); err != nil { // reports all errors at once
		fmt.Println(err)
		return
	}
	if err := errors.Join(bert.SetTags(tags), bert.SetServices(services)); err != nil {
		fmt.Println(err)
		return
	}
	m := await(anna, "bert", func(m cluster.Member) bool { return len(m.Tags) > 0 && len(m.Services) > 0 })
	fmt.Println(m.Tags["zone"], m.Services[0].Key(), m.Services[0].Port, m.Eligible())

	if err := bert.SetDraining(true, "new kernel"); err != nil {
		fmt.Println(err)
		return
	}
	m = await(anna, "bert", func(m cluster.Member) bool { return m.Draining })
	fmt.Println(m.DrainReason, m.Live(), m.Eligible(), anna.View().Draining())
	// Output:
	// east web 8080 true
	// new kernel true false 1
}

// Replace the gossip key of a running cluster. Members that are down can still rejoin with the old
// key.
func ExampleCluster_Rotate() {
	line, err := cluster.NewKey(rand.Reader) // for a key file, see ReadKeyFile
	if err != nil {
		fmt.Println(err)
		return
	}
	file := filepath.Join(os.TempDir(), "gossip.key."+strconv.Itoa(os.Getpid()))
	if err := os.WriteFile(file, []byte(line+"\n"), 0o600); err != nil {
		fmt.Println(err)
		return
	}
	defer os.Remove(file)
	keys, err := cluster.ReadKeyFile(file)
	if err != nil {
		fmt.Println(err)
		return
	}
	anna, _, stop := startTwo(keys...)
	defer stop()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	report, err := anna.Rotate(ctx, nil) // nil: a random key
	if err = errors.Join(err, report.Err()); err != nil {
		fmt.Println(err)
		return
	}
	for _, m := range report.Members {
		fmt.Println(m.Name, m.Keys[0] == report.Fingerprint)
	}
	for _, k := range anna.Keys() {
		fmt.Println(k.Primary, k.Fingerprint == cluster.Fingerprint(keys[0]))
	}
	// Output:
	// anna true
	// bert true
	// true false
	// false true
}

// A monitor can check this peer's warnings and its network paths to the other members.
func ExampleCluster_Reach() {
	anna, _, stop := startTwo()
	defer stop()

	for _, w := range anna.Stats().Warnings {
		fmt.Println(w.Text, w.Fix)
	}
	bert := anna.View().Lookup("bert")
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, r := range anna.Reach(ctx, bert) {
		fmt.Println(r.Member.Name, r.ToTCP, r.FromTCP, r.ToUDP, r.FromUDP, r.Err)
	}
	if percent, err := anna.MeasureLoss(ctx, bert[0]); err != nil || percent == 100 {
		fmt.Println("no datagram is answered:", err)
	}
	up := time.Since(bert[0].Instance.Started())
	quiet := time.Since(bert[0].Heartbeat())
	fmt.Println(up < time.Minute, quiet < time.Minute, bert[0].RTT() < time.Second)
	// Output:
	// bert true true true true <nil>
	// true true true
}

// An operator merges two clusters, and removes a member that will not come back.
func ExampleCluster_Join() {
	anna, bert, stop := startTwo()
	defer stop()
	carl, err := cluster.Start(cluster.Config{Name: "carl", Bind: "127.0.0.1:0"})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer carl.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	seed := bert.Self().Addr.String()
	for _, o := range carl.Join(ctx, []string{seed}) {
		if o.Err != nil {
			fmt.Println(o.Err)
			return
		}
	}
	fmt.Println("carl sees bert:", len(carl.View().Lookup("bert")) == 1)
	if err := carl.SetSeeds([]string{seed}); err != nil { // seeds are retried after a long partition
		fmt.Println(err)
	}
	await(anna, "carl", cluster.Member.Live)

	carl.Close() // simulates a crash; a real program calls Leave first
	await(anna, "carl", func(m cluster.Member) bool { return m.State == cluster.Failed })
	fmt.Println(anna.Forget("carl"), len(anna.View().Lookup("carl")))
	// Output:
	// carl sees bert: true
	// <nil> 0
}

// Replacing a key in three steps lets you check every member after each one. Rotate does this in
// one call.
func ExampleCluster_InstallKey() {
	old := []byte("0123456789abcdef") // use NewKey for real keys
	new := []byte("fedcba9876543210")
	anna, _, stop := startTwo(old)
	defer stop()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	failed := func(r cluster.KeyReport, err error) bool {
		err = errors.Join(err, r.Err())
		if err != nil {
			fmt.Println(err)
		}
		return err != nil
	}
	if failed(anna.InstallKey(ctx, new)) { // all members accept both keys
		return
	}
	if failed(anna.UseKey(ctx, cluster.Fingerprint(new))) { // members now encrypt with the new key
		return
	}
	if failed(anna.RemoveKey(ctx, cluster.Fingerprint(old))) { // the old key is no longer accepted
		return
	}
	report, err := anna.ListKeys(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, m := range report.Members {
		fmt.Println(m.Name, len(m.Keys))
	}
	// Output:
	// anna 1
	// bert 1
}

// One member sends another a message about its service. Messages can be lost, so use Call for
// anything that must arrive.
func ExampleCluster_Tell() {
	told := make(chan string, 1)
	anna, err := cluster.Start(cluster.Config{
		Name: "anna", Bind: "127.0.0.1:0",
		Services: []cluster.Service{{Name: "web", Port: 8080}},
		OnTold:   func(_ cluster.Instance, body []byte) { told <- string(body) },
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer anna.Close()
	defer anna.Leave(context.Background())
	bert, err := cluster.Start(cluster.Config{Name: "bert", Bind: "127.0.0.1:0", Seeds: []string{anna.Self().Addr.String()}})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer bert.Close()
	defer bert.Leave(context.Background())

	if err := bert.Tell(await(bert, "anna", cluster.Member.Live), []byte("web is slow")); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(<-told)
	if err := anna.SetLoad("web", 0.7); err != nil { // all members learn of it within seconds
		fmt.Println(err)
	}
	fmt.Println(anna.Self().Load("web"))
	// Output:
	// web is slow
	// 0.7 true
}

// A program checks its settings before it replaces a running member.
func ExampleConfig_Validate() {
	cfg := cluster.Config{Name: "anna", Bind: cluster.DefaultBind(false), Seeds: []string{"10.0.0.1:7946", "dns+peers.lan"}}
	fmt.Println(cfg.Bind, cfg.Validate(), cfg.MissingAddress(context.Background()))
	fmt.Println(cluster.ParseBind("localhost:7946"))
	fmt.Println(cluster.ValidateSeed("dnssrv+_peer._tcp.lan"), cluster.ValidateReason("new kernel"))
	// Output:
	// 127.0.0.1:7946 <nil> <nil>
	// 127.0.0.1:7946 <nil>
	// <nil> <nil>
}
