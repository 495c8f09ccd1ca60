//go:build linux

package commandtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A session simulates users at the terminals of several hosts, and records a transcript.
type session struct {
	t      *testing.T
	redis  *testredis.Server
	agent  *agent.Agent
	env    []string
	dir    string
	screen map[string]*screen
	copied map[string]int // how many bytes of each screen are already in out
	last   string         // the host that started the last command
	out    strings.Builder
}

const deploySh = `#!/bin/sh
echo "$PEER_NAME deploys, fence $PEER_LOCK_FENCE"
exec sleep 600
`

const serveSh = `#!/bin/sh
n=0
echo $$ >>pids
for p in $(cat pids); do kill -0 $p 2>/dev/null && n=$((n+1)); done
echo "$PEER_NAME serves, term $PEER_LOCK_FENCE, processes that serve: $n"
exec sleep 600
`

func newSession(t *testing.T) *session {
	t.Helper()
	r := testredis.Start(t)
	s := &session{t: t, redis: r, dir: t.TempDir(), screen: map[string]*screen{}, copied: map[string]int{}}
	cfg := agent.DefaultConfig()
	cfg.Name = "a"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "127.0.0.1:0"
	cfg.Redis.URL = "redis://" + r.Addr()
	a, err := agent.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Kill)
	s.agent = a
	for _, f := range []struct {
		name, text string
		mode       os.FileMode
	}{{"deploy.sh", deploySh, 0o700}, {"serve.sh", serveSh, 0o700}, {"notes.txt", "", 0o600}} {
		if err := os.WriteFile(filepath.Join(s.dir, f.name), []byte(f.text), f.mode); err != nil {
			t.Fatal(err)
		}
	}
	s.env = append(peerLock(t, r).Env, "PEER_HTTP_ADDR="+a.HTTPAddr(), "REDIS="+r.Addr(), "TERM=dumb")
	return s
}

// start runs command in a new terminal for host.
func (s *session) start(host, command string) {
	s.t.Helper()
	if p := s.screen[host]; p != nil {
		s.t.Fatalf("%s: the previous command is still running at %q", host, command)
	}
	line := command
	if strings.HasPrefix(line, "peer ") {
		line = "exec " + line // so that a kill reaches peer rather than the shell
	}
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = s.dir
	cmd.Env = append(slices.Clone(s.env), "PEER_NAME="+host)
	if host != "a" && strings.HasPrefix(command, "peer elect") { // a candidate takes its agent's name, and only a has one
		cmd.Env = append(cmd.Env, "PEER_HTTP_ADDR=unix:///dev/null/agent")
	}
	s.screen[host] = openTerminal(s.t, cmd)
	s.copied[host] = 0
	s.last = host
	fmt.Fprintf(&s.out, "%s$ %s\n", host, command)
}

// copyOutput appends the new output of host's terminal to the transcript: through the line that
// contains the offset upTo, or all of it if upTo is negative.
func (s *session) copyOutput(host string, upTo int) {
	text := s.screen[host].all()
	if upTo >= 0 {
		if i := strings.IndexByte(text[upTo:], '\n'); i >= 0 {
			text = text[:upTo+i+1]
		}
	}
	news := strings.ReplaceAll(text[s.copied[host]:], "\r\n", "\n")
	s.copied[host] = len(text)
	if news != "" && !strings.HasSuffix(news, "\n") {
		news += "\n"
	}
	s.out.WriteString(s.label(host, news))
}

// label prefixes each line of text with host, unless the host is obvious from the context.
func (s *session) label(host, text string) string {
	if len(s.screen) == 1 && host == s.last {
		return text
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		fmt.Fprintf(&b, "%s| %s", host, line)
	}
	return b.String()
}

// await waits until host's terminal shows a complete line that contains text.
func (s *session) await(host, text string) {
	s.t.Helper()
	from := s.copied[host]
	for end := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		all := s.screen[host].all()
		if i := strings.Index(all[from:], text); i >= 0 && strings.Contains(all[from+i:], "\n") {
			s.copyOutput(host, from+i)
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("%s never shows %q; it shows %q. So far:\n%s", host, text, all, s.out.String())
		}
	}
}

// end waits for the command running on host to exit.
func (s *session) end(host string) {
	s.t.Helper()
	p := s.screen[host]
	select {
	case <-p.ended:
	case <-time.After(time.Minute):
		s.t.Fatalf("the command on host %s did not exit within a minute; screen: %q. Transcript so far:\n%s", host, p.all(), s.out.String())
	}
	p.drain()
	s.copyOutput(host, -1)
	fmt.Fprint(&s.out, s.label(host, fmt.Sprintf("[exit %d]\n", p.code())))
	delete(s.screen, host)
}

// play executes one line of the session's script.
func (s *session) play(line string) {
	s.t.Helper()
	if line == "" || strings.HasPrefix(line, "==") {
		s.out.WriteString(line + "\n")
		return
	}
	host := line[:1]
	rest := strings.TrimSpace(line[min(2, len(line)):])
	switch {
	case strings.HasPrefix(line, "kill -9 "):
		host = strings.TrimPrefix(line, "kill -9 ")
		fmt.Fprintf(&s.out, "(kill -9 of what runs at %s)\n", host)
		if err := s.screen[host].cmd.Process.Kill(); err != nil {
			s.t.Fatal(err)
		}
	case line[1] == '$':
		s.start(host, rest)
		s.end(host)
	case line[1] == '>':
		s.start(host, rest)
	case line[1] == ':':
		s.await(host, rest)
	case line[1] == '.':
		s.end(host)
	case line[1:] == "^C":
		s.screen[host].enter(keyInterrupt)
	default:
		s.t.Fatalf("unknown line in the session script: %q", line)
	}
}

var (
	sessionPID   = regexp.MustCompile(`(\bpid |\b[a-z]/)\d+`)
	sessionFence = regexp.MustCompile(`\b\d{16}\b`)
	sessionLease = regexp.MustCompile(`(fence-\d+  )\S+`)
	sessionHeld  = regexp.MustCompile(`(HELD\n.*  )\S+`)
	sessionGap   = regexp.MustCompile(` {2,}`)
	// sessionProgress matches the lines of progress that a slow command shows, and then erases.
	sessionProgress = regexp.MustCompile(`\r\x1b\[K.*\r\x1b\[K`)
)

// normalizedTranscript returns the transcript without the parts that differ between runs. Fences
// are replaced by their rank, so the transcript still shows that they increase.
func (s *session) normalizedTranscript() string {
	text := strings.ReplaceAll(s.out.String(), s.redis.Addr(), "127.0.0.1:6379")
	text = sessionProgress.ReplaceAllString(text, "")
	text = sessionPID.ReplaceAllString(text, "${1}PID")
	fences := sessionFence.FindAllString(text, -1)
	slices.Sort(fences)
	fences = slices.Compact(fences)
	text = sessionFence.ReplaceAllStringFunc(text, func(f string) string {
		return fmt.Sprint("fence-", slices.Index(fences, f)+1)
	})
	text = strings.ReplaceAll(text, "fence fence-", "fence-")
	text = sessionGap.ReplaceAllString(text, "  ")
	text = sessionHeld.ReplaceAllString(text, "${1}1s")
	return sessionLease.ReplaceAllString(text, "${1}1s")
}

// The transcript of a locking session matches its golden file.
func TestLockSessionMatchesGoldenFile(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := newSession(t)
	script, err := os.ReadFile("testdata/session/lock.session")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(strings.TrimSpace(string(script)), "\n") {
		if !strings.HasPrefix(line, "# ") {
			s.play(line)
		}
	}
	got := strings.TrimSpace(s.normalizedTranscript()) + "\n"
	const golden = "testdata/session/lock.golden"
	if *update {
		if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("the transcript differs from %s; -update rewrites it. Got:\n%s", golden, got)
	}
}
