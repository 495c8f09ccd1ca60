package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/redisadmin"
	"github.com/peerhq/peer/cmd/peer/internal/self"
	"github.com/peerhq/peer/internal/base/redisconn"
)

// redisGuardName is the name in the process list of a child that lives while a switch pauses the writes. If the
// switch is killed, the child ends the pause and restores the server's settings.
const redisGuardName = "redis-guard"

// redisGuardOrders is what the guard reads from its standard input. It includes the contents of the files, because
// a pipe can be read only once.
type redisGuardOrders struct {
	URL, Username, ServerName string
	Paths                     redisconn.Paths
	Contents                  redisconn.Contents
}

// startRedisGuard starts the guard of a switch. It acts if this process ends without calling dismiss.
func startRedisGuard(s redisconn.Settings) (dismiss func(), err error) {
	cmd, err := self.Detached(redisGuardName)
	if err != nil {
		return nil, err
	}
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	ready, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	dismiss = func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()         // its status is that of the kill
	}
	orders := redisGuardOrders{URL: s.URL, Username: s.Username, ServerName: s.ServerName, Paths: s.Files.Paths, Contents: s.Files.Contents()}
	if _, err = ready.Read(make([]byte, 1)); err == nil { // until then, SIGTERM would end the guard
		err = json.NewEncoder(pipe).Encode(orders)
	}
	if err != nil {
		dismiss()
		return nil, err
	}
	return dismiss, nil
}

// redisGuardMain is the main function of the guard, and returns its exit code.
func redisGuardMain() int {
	if err := recoverKilledSwitch(); err != nil {
		printError(os.Stderr, fmt.Errorf("the switch was killed, and could not be ended (%w): run `peer redis switch` again", err))
		return exit.Failed
	}
	return exit.OK
}

func recoverKilledSwitch() error {
	began := time.Now()
	// systemd sends SIGTERM to all processes of a unit that it stops, or whose main process has died.
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	fmt.Println()                      // tells the switch that it may pause the writes
	input, err := io.ReadAll(os.Stdin) // the pipe closes when the switch dies
	if err != nil || len(input) == 0 { // without orders, the switch has changed nothing
		return err
	}
	var orders redisGuardOrders
	if err := json.Unmarshal(input, &orders); err != nil {
		return err
	}
	cfg, err := redisAdminOnThisHost(redisconn.Settings{
		URL: orders.URL, Username: orders.Username, ServerName: orders.ServerName, Files: redisconn.PreloadedFiles(orders.Paths, orders.Contents),
	})
	if err != nil {
		return err
	}
	cfg.Wait = defaultRedisWait
	cfg.OnWait = func(string) {}
	cfg.OnChange = func(c redisadmin.Change) {
		fmt.Fprintln(os.Stderr, output.Sanitize("peer: the switch was killed; "+c.Server+": "+c.Summary))
	}
	admin, err := redisadmin.New(cfg)
	if err != nil {
		return err
	}
	_, err = admin.Recover(context.Background(), began)
	return err
}
