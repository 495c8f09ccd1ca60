//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// callersEnv makes this program act as the Go callers of an agent.
const callersEnv = "VERSUS_LOCK_CALLERS"

// agentCallerCounts are the columns of the table of -agents.
var agentCallerCounts = []int{1, 2, 4, 8, 64}

// languages are the programs that take locks through an agent. For each line "CALLERS MILLISECONDS" of its
// input, such a program runs that many callers with a lock each, and prints their pairs a second.
var languages = []struct {
	name    string
	command []string
	warmUp  time.Duration
}{
	{"Go", []string{"env", callersEnv + "=1", os.Args[0]}, 200 * time.Millisecond},
	{"Python", []string{"python3", "-B", "python/callers.py"}, 200 * time.Millisecond},
	{"Node", []string{"node", "node/callers.mjs"}, 2 * time.Second}, // V8 needs about 1,500 locks to optimize the client
}

// goCallers is the program for Go.
func goCallers() error {
	agent, err := api.NewClientFromEnv("")
	if err != nil {
		return err
	}
	for {
		var callers int
		var milliseconds time.Duration
		if _, err := fmt.Scanln(&callers, &milliseconds); err != nil {
			return nil // the input has ended
		}
		rate, err := pairsPerSecond(callers, milliseconds*time.Millisecond, func(caller string) error {
			return agent.Do(context.Background(), "go"+caller, api.LockOptions{}, func(context.Context, uint64) error { return nil })
		})
		if err != nil {
			return err
		}
		fmt.Println(rate)
	}
}

// An agentRow is a line of the table of -agents: one language, agent and distance.
type agentRow struct {
	title  string
	input  io.Writer
	output io.Reader
	rates  map[int]figures // by the number of callers
}

func (r *agentRow) rate(callers int, d time.Duration) (rate float64, err error) {
	fmt.Fprintln(r.input, callers, d.Milliseconds())
	if _, err := fmt.Fscanln(r.output, &rate); err != nil {
		return 0, fmt.Errorf("%s: read the rate: %w", r.title, err)
	}
	return rate, nil
}

// compareAgents prints the pairs a second that programs get through each binary of s.agents.
func compareAgents(ctx context.Context, s settings) error {
	srv, err := startServer(ctx)
	if err != nil {
		return err
	}
	defer srv.stop()
	ctx, stopProcesses := context.WithCancel(ctx)
	defer stopProcesses()
	var rows []*agentRow
	for _, d := range distances {
		addr, stop, err := d.reach(srv)
		if err != nil {
			return err
		}
		defer stop()
		for i, binary := range s.agents {
			socket := filepath.Join(srv.dir, fmt.Sprint(d.id, i, ".sock"))
			if err := startAgent(ctx, binary, socket, addr); err != nil {
				return err
			}
			title := d.title
			if len(s.agents) > 1 {
				title += ", " + filepath.Base(binary)
			}
			started, err := startLanguages(ctx, socket, title)
			if err != nil {
				return err
			}
			rows = append(rows, started...)
		}
	}
	for round := range s.rounds {
		for _, callers := range agentCallerCounts {
			for _, r := range rows {
				rate, err := r.rate(callers, s.slice)
				if err != nil {
					return err
				}
				r.rates[callers] = append(r.rates[callers], figure{value: rate})
			}
		}
		say("agents, round %d (load %.1f)", round+1, load())
	}
	printAgentRows(rows, s.md)
	return nil
}

// command returns a command that ends with ctx, or with this program.
func command(ctx context.Context, env []string, line ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = append(testenv.CleanEnv(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func startAgent(ctx context.Context, binary, socket, redisAddr string) error {
	env := []string{"PEER_REDIS_URL=redis://" + redisAddr, "PEER_CONFIG=" + os.DevNull, "PEER_DATA_DIR=none"}
	if err := command(ctx, env, binary, "agent", "--bind=127.0.0.1:0", "--http=none", "--socket="+socket).Start(); err != nil {
		return err
	}
	for range 100 {
		if command(ctx, env, binary, "health", "--ready", "--addr="+socket).Run() == nil {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("%s agent did not become ready", binary)
}

// startLanguages starts the callers of each language, and warms them up.
func startLanguages(ctx context.Context, socket, title string) (rows []*agentRow, err error) {
	for _, language := range languages {
		cmd := command(ctx, []string{"PEER_HTTP_ADDR=" + socket, "PYTHONPATH=../../agent/api/python"}, language.command...)
		cmd.Stderr = os.Stderr
		input, inputErr := cmd.StdinPipe()
		output, outputErr := cmd.StdoutPipe()
		if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
			return nil, err
		}
		r := &agentRow{title: language.name + ", " + title, input: input, output: output, rates: map[int]figures{}}
		if _, err := r.rate(8, language.warmUp); err != nil {
			return nil, err
		}
		rows = append(rows, r)
	}
	return rows, nil
}

func printAgentRows(rows []*agentRow, md bool) {
	lines := [][]string{{"callers"}}
	for _, callers := range agentCallerCounts {
		lines[0] = append(lines[0], fmt.Sprint(callers))
	}
	for _, r := range rows {
		line := []string{r.title}
		for _, callers := range agentCallerCounts {
			line = append(line, r.rates[callers].cell(perSecond))
		}
		lines = append(lines, line)
	}
	if md {
		markdown(os.Stdout, lines)
	} else {
		text(os.Stdout, lines)
	}
}
