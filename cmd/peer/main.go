// Command peer is the agent and its client: cluster membership, service discovery, load
// balancing, locks and leader election. `peer help` is its manual.
package main

import (
	"context"
	"os"

	"github.com/redis/go-redis/v9/logging"

	"github.com/peerhq/peer/cmd/peer/internal/cli"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/naming"
)

// This is not in main, so that it holds for the tests that call cli.Run too.
func init() { naming.UseFlags() }

func main() {
	// `peer lock` starts this program again as a guard.
	if code, ok := guard.Main(os.Args); ok {
		os.Exit(code)
	}
	guard.ReapOrphans()
	// peer reports Redis errors itself. An extra log line from go-redis would make cron send mail.
	logging.Disable()
	p := cmdline.Process{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Environ: os.Environ()}
	os.Exit(cli.Run(context.Background(), p, os.Args[1:]))
}
