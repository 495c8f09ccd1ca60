//go:build unix

package agent_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
)

// A program that embeds an agent can exit when an operator makes the agent leave.
func ExampleAgent_Done() {
	dir, err := os.MkdirTemp("", "peer")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)
	cfg := agent.DefaultConfig()
	cfg.Name = "anna"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "none"
	cfg.HTTP.Socket = filepath.Join(dir, "peer.sock")             // identifies operators by their user ID
	cfg.Reload = func() (agent.Config, error) { return cfg, nil } // normally set by Load
	a, err := agent.Start(cfg)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer a.Stop(context.Background())
	_, err = a.Reload(context.Background()) // call this on SIGHUP
	fmt.Println(err)

	client, err := api.NewClient(a.Socket())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	if err := client.Leave(context.Background()); err != nil { // same as `peer leave`
		fmt.Println(err)
		return
	}
	<-a.Done()
	fmt.Println("left")
	// Output:
	// <nil>
	// left
}
