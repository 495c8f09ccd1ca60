// Command peer is the agent and its client: cluster membership, service discovery, load
// balancing, locks and leader election. `peer help` is its manual.
package main

import "github.com/peerhq/peer/cmd/peer/internal/cli"

func main() { cli.Main() }
