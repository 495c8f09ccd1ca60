package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/redisadmin"
	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/internal/base/secret"
)

var redisExitCodes = []int{exit.Unavailable, exit.Timeout, exit.Refused, exit.Config}

func redisCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "redis",
		Synopsis:      "setup|switch|password …",
		ShortSynopsis: "setup|switch|password …",
		Summary:       "set up and maintain Redis with Sentinel",
		Description: `
Configures the Redis servers and Sentinels that redis.url lists. The commands need no agent,
edit no files and install nothing. You can interrupt them, and run them again.`,
		Examples: `
			# on each of the three hosts
			peer redis setup
			# before you reboot one of them
			peer redis switch --until-safe`,
		ExitCodes:      redisExitCodes,
		HandlesSecrets: true,
		Page:           "redis",
		Subcommands:    []*cmdline.Command{redisSetupCommand(), redisSwitchCommand(), redisPasswordCommand()},
	}
}

const defaultRedisWait = 5 * time.Minute

const redisSynopsis = "[--dry-run] [--wait DURATION] [-o FORMAT] [--config FILE]"

func redisFlags(more ...cmdline.Flag) []cmdline.Flag {
	return append(more,
		cmdline.Flag{Name: "dry-run", Kind: cmdline.Switch, Usage: "only say what would change"},
		cmdline.Flag{Name: "wait", Kind: cmdline.Duration, Default: defaultRedisWait, Usage: "wait up to `DURATION` for the other hosts (default 5m)"},
		outputFlag(), configFlag(),
	)
}

func redisSetupCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "setup",
		Synopsis: "[--adopt] " + redisSynopsis,
		Summary:  "make this host's Redis and Sentinel match the settings",
		Description: `
Makes this host's Redis and Sentinel, as the packages installed them, match redis.url
and the password files. Redis gets the password, saves every write to disk, and joins the
primary. If every Sentinel responds and none knows a primary, the first host in the URL
becomes the primary, unless it already replicates another. On a host that the URL does not
list, nothing changes.

The command does not set up TLS or ACL users, and needs Redis 6.2 or later on port 6379.`,
		Examples: `
			peer redis setup
			# did anything change?
			peer redis setup -o 'template={{.changed}}'`,
		ExitCodes: redisExitCodes,
		Flags:     redisFlags(cmdline.Flag{Name: "adopt", Kind: cmdline.Switch, Usage: "take over a Redis that has data or clients, as the primary"}),
		Run: action(func(inv *invocation) error {
			return runRedisAdmin(inv, "", func(ctx context.Context, admin redisadmin.Admin) (redisadmin.Result, error) {
				return admin.Setup(ctx, inv.Bool("adopt"))
			})
		}),
	}
}

func redisSwitchCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:       "switch",
		Disruptive: true,
		Synopsis:   "[--until-safe] " + redisSynopsis,
		Summary:    "move the primary off this host",
		Description: `
Makes sure that this host does not run the primary. If it does, the command waits until the
replicas have caught up, and pauses all writes for a second or two while Sentinel promotes
one. It also spares new locks the pause that follows a failover, or warns why it could not.
If you kill the command in the pause, a background process ends the switch without losing
a write.

On any host, the command exits with status 75 if locks would stop without that host. With
--until-safe, it first waits until they would not, and changes nothing if --wait runs out.

If peer's Redis user lacks the rights, pass an administrator's credentials in
PEER_REDIS_USERNAME, PEER_REDIS_PASSWORD_FILE and PEER_REDIS_SENTINEL_PASSWORD_FILE.`,
		Examples: `
			peer redis switch --until-safe && reboot`,
		ExitCodes: redisExitCodes,
		Flags:     redisFlags(cmdline.Flag{Name: "until-safe", Kind: cmdline.Switch, Usage: "first wait until locks would keep working without this host"}),
		Run: action(func(inv *invocation) error {
			return runRedisAdmin(inv, "", func(ctx context.Context, admin redisadmin.Admin) (redisadmin.Result, error) {
				return admin.Switch(ctx, inv.Bool("until-safe"))
			})
		}),
	}
}

func redisPasswordCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "password",
		Synopsis: "--add FILE|--finish " + redisSynopsis,
		Summary:  "change the password of all servers and Sentinels",
		Description: `
Changes the password of all Redis servers and Sentinels from one host, while locks stay held.
First run it with --add. Then put the new password into the password files of every host, and
give it to your applications. Finally, run the command with --finish.`,
		Examples: `
			peer redis password --add new.key
			# once every host has the new password
			peer redis password --finish`,
		ExitCodes: redisExitCodes,
		Flags: redisFlags(
			cmdline.Flag{Name: "add", Kind: cmdline.Path, NotEmpty: true, Usage: "accept the password in `FILE` too, and use it between the servers"},
			cmdline.Flag{Name: "finish", Kind: cmdline.Switch, Usage: "accept only the password in redis.password_file"},
		),
		Run: action(runRedisPassword),
	}
}

func runRedisPassword(inv *invocation) error {
	file := inv.Flag("add")
	if inv.Bool("finish") == (file != "") {
		return exit.Usagef("pass either --add FILE or --finish")
	}
	if file == "" {
		return runRedisAdmin(inv, "", func(ctx context.Context, admin redisadmin.Admin) (redisadmin.Result, error) {
			return admin.FinishPassword(ctx)
		})
	}
	password, err := secret.ReadPassword(file)
	if pathErr, ok := errors.AsType[*os.PathError](err); ok {
		err = pathErr.Err // the argument may be the password itself
	}
	if err != nil {
		return exit.WithCode(exit.Config, fmt.Errorf("read the file of --add: %w", err))
	}
	next := "Now copy " + file + " over the Redis password files of every host, and run `peer redis password --finish`."
	return runRedisAdmin(inv, next, func(ctx context.Context, admin redisadmin.Admin) (redisadmin.Result, error) {
		return admin.AddPassword(ctx, password, file)
	})
}

// runRedisAdmin runs one of the commands, and prints its result. nextStep may be empty.
func runRedisAdmin(inv *invocation, nextStep string, run func(context.Context, redisadmin.Admin) (redisadmin.Result, error)) error {
	format, err := inv.outputFormat()
	if err != nil {
		return err
	}
	if inv.Duration("wait") < 0 {
		return exit.Usagef("--wait cannot be negative")
	}
	cfg, warnings, err := redisAdminConfig(inv)
	inv.Warn(warnings)
	if err != nil {
		return err
	}
	cfg.DryRun = inv.Bool("dry-run")
	cfg.Wait = inv.Duration("wait")
	isText := format.Kind == "table" || format.Kind == "wide"
	say := func(text string) {
		if isText {
			fmt.Fprintln(inv.Stdout, output.Sanitize(text))
		}
	}
	verb := ""
	if cfg.DryRun {
		verb = "would "
	}
	cfg.OnChange = func(c redisadmin.Change) { say(c.Server + ": " + verb + c.Summary) }
	cfg.OnWait = func(reason string) { inv.Note("waiting: %s", reason) }
	admin, err := redisadmin.New(cfg)
	if err != nil {
		return err
	}
	ctx, stop := redisAdminContext(inv)
	defer stop()
	result, runErr := run(ctx, admin)
	inv.Warn(result.Warnings)
	if !isText {
		body, _ := json.Marshal(result) // it has only strings and booleans
		return errors.Join(runErr, inv.Print(format, output.Document{Body: append(body, '\n'), Names: []string{result.Primary}}))
	}
	if runErr != nil {
		return runErr
	}
	if result.Waiting != "" {
		say("Would wait: " + result.Waiting + ".")
	} else if !result.Changed {
		say("Nothing needs to change.")
	}
	if cfg.DryRun && result.Changed {
		return nil
	}
	if result.Primary != "" {
		say("The primary is " + result.Primary + ".")
	}
	if nextStep != "" && !cfg.DryRun {
		say(nextStep)
	}
	return nil
}

// redisAdminContext catches signals, so that the change in progress is completed even if the terminal has gone
// away. SIGPIPE does not cancel the context: Go also reports it for a write to a connection that Redis has
// closed, as it does in every switch.
func redisAdminContext(parent context.Context) (ctx context.Context, stop func()) {
	sigpipe := make(chan os.Signal, 1)
	signal.Notify(sigpipe, syscall.SIGPIPE)
	ctx, cancel := signalContext(parent, syscall.SIGHUP)
	return ctx, func() {
		cancel()
		signal.Stop(sigpipe)
	}
}

func redisAdminConfig(inv *invocation) (cfg redisadmin.Config, warnings []string, err error) {
	settings, err := agent.ReadConfigFor(inv.locator.Sources(), "redis")
	warnings = settings.Warnings("redis")
	r := settings.Redis
	if err == nil && r.URL == "" {
		err = errors.New("redis.url is not set: see step 3 of `peer help start`")
	}
	if err != nil {
		return cfg, warnings, exit.WithCode(exit.Config, err)
	}
	paths := redisconn.Paths{Password: r.PasswordFile, SentinelPassword: r.SentinelPasswordFile, CA: r.TLS.CAFile, Cert: r.TLS.CertFile, Key: r.TLS.KeyFile}
	cfg, err = redisAdminOnThisHost(redisconn.Settings{URL: r.URL, Username: r.Username, ServerName: r.TLS.ServerName, Files: &redisconn.Files{Paths: paths}})
	cfg.Locks = r.Client()
	return cfg, warnings, err
}

// redisAdminOnThisHost returns a configuration that uses this host's network and processes.
func redisAdminOnThisHost(settings redisconn.Settings) (redisadmin.Config, error) {
	cfg := redisadmin.Config{
		Settings: settings, Lookup: net.DefaultResolver.LookupNetIP, Dial: new(net.Dialer).DialContext,
		StartGuard: func() (func(), error) { return startRedisGuard(settings) },
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return cfg, fmt.Errorf("list this host's addresses: %w", err)
	}
	for _, addr := range addrs {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
			cfg.LocalIPs = append(cfg.LocalIPs, prefix.Addr())
		}
	}
	return cfg, nil
}
