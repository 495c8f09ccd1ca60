package cli

import (
	"context"
	"os"

	"github.com/redis/go-redis/v9/logging"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/cron"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/base/naming"
)

// This is not in Main, so that it holds for the tests that call Run too.
func init() { naming.UseFlags() }

// Main runs the command line of this process, and exits.
func Main() {
	// `peer lock` starts this program again as a guard.
	if code, ok := guard.Main(os.Args); ok {
		os.Exit(code)
	}
	guard.ReapOrphans()
	// peer reports Redis errors itself. An extra log line from go-redis would make cron send mail.
	logging.Disable()
	if os.Args[0] == redisGuardName {
		os.Exit(redisGuardMain())
	}
	if os.Args[0] == cron.ProcessName {
		os.Exit(cronJobMain())
	}
	p := cmdline.Process{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Environ: os.Environ()}
	os.Exit(Run(context.Background(), p, os.Args[1:]))
}
