package alerts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// SendTimeout bounds one run of a Command.
const SendTimeout = time.Minute

// A Command is the user's program that delivers a message.
type Command struct {
	Path           string
	Args, Env      []string
	Stdout, Stderr io.Writer
}

// Send runs c with message on its standard input. The error has c's exit status.
func (c Command) Send(ctx context.Context, message string) error {
	limited, cancel := context.WithTimeout(ctx, SendTimeout)
	defer cancel()
	cmd := exec.CommandContext(limited, c.Path)
	cmd.Args = c.Args
	cmd.Env = c.Env
	cmd.Stdin = strings.NewReader(message)
	cmd.Stdout = c.Stdout
	cmd.Stderr = c.Stderr
	cmd.WaitDelay = time.Second // a mailer may leave a process behind that delivers the queue
	killWithChildren(cmd)
	err := cmd.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	code := exit.NotRunnable
	ended, hasRun := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case limited.Err() != nil:
		code = exit.Overran
		err = fmt.Errorf("it did not finish within %v", SendTimeout)
	case hasRun && ended.ExitCode() < 0:
		code = exit.Signal + int(ended.Sys().(syscall.WaitStatus).Signal())
	case hasRun:
		code = ended.ExitCode()
	}
	return exit.WithCode(code, fmt.Errorf("alerts: %s failed, so the next call sends the message again: %w", c.Args[0], err))
}
