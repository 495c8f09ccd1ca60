package alerts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// SendTimeout bounds one run of a Command.
const SendTimeout = time.Minute

// A Command is the user's program that delivers a message.
type Command struct {
	Path           string
	Args           []string // each one after the first that is {subject} stands for the subject
	Env            environ.List
	Stdout, Stderr io.Writer
}

// Send runs c with the body of m on its standard input. The error has c's exit status.
func (c Command) Send(ctx context.Context, m Message) error {
	limited, cancel := context.WithTimeout(ctx, SendTimeout)
	defer cancel()
	cmd := exec.CommandContext(limited, c.Path)
	cmd.Args = slices.Clone(c.Args)
	for i, arg := range c.Args {
		if i > 0 && arg == "{subject}" {
			cmd.Args[i] = m.Subject
		}
	}
	cmd.Env = append(slices.Clip(c.Env), "PEER_ALERT_SUBJECT="+m.Subject)
	if slices.Contains([]string{"", "C", "POSIX"}, c.Env.Get("LANG")) { // s-nail refuses text that its locale lacks
		cmd.Env = append(cmd.Env, "LANG=C.UTF-8")
	}
	cmd.Stdin = strings.NewReader(m.Body)
	cmd.Stdout = c.Stdout
	cmd.Stderr = c.Stderr
	cmd.WaitDelay = time.Second // a mailer may leave a process behind that delivers the queue
	isolate(cmd)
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
