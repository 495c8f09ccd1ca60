package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/secret"
)

// hostFiles returns the files of the debug bundle (the archive of `peer debug`) that can be
// collected without a running agent.
func hostFiles(inv *invocation, effective agent.Effective, loadErr error) []bundleFile {
	return []bundleFile{
		{
			"doctor.json", "what `peer doctor` finds, with the status of every member that answers, and details of Redis",
			func(ctx context.Context) ([]byte, error) {
				call := *inv.Call
				call.Context = ctx
				b, _, err := diagnose(&invocation{&call, inv.locator}, "")
				return b, err
			},
		},
		{"settings.txt", "the settings that an agent would start with now, where each comes from, and every error", func(context.Context) ([]byte, error) {
			var b bytes.Buffer
			for _, v := range effective.Values {
				fmt.Fprintf(&b, "%s: %s  # %s\n", v.Path, v.Text, v.From)
			}
			for _, w := range effective.Config.Warnings() {
				fmt.Fprintf(&b, "warning: %s\n", w)
			}
			if loadErr != nil {
				fmt.Fprintf(&b, "\nwrong:\n%v\n", loadErr)
			}
			return b.Bytes(), nil
		}},
		{"journal.txt", "the latest journal entries for peer.service, including earlier runs", func(ctx context.Context) ([]byte, error) {
			b, err := exec.CommandContext(ctx, "journalctl", "--unit=peer", "--lines=5000", "--no-pager", "--quiet", "--output=short-iso-precise").Output()
			if err == nil && len(b) == 0 {
				err = errors.New("the journal has no entries for peer.service that this user may read")
			}
			return b, err
		}},
		{"host.txt", "the kernel's counters of load, memory and network", func(context.Context) ([]byte, error) {
			return kernelFiles("loadavg", "uptime", "pressure/cpu", "pressure/io",
				"pressure/memory", "meminfo", "net/sockstat", "net/snmp", "net/netstat", "net/dev")
		}},
	}
}

// agentFiles returns the files of the debug bundle that come from the agent, whose status is s.
func agentFiles(c *api.Client, s api.Status) []bundleFile {
	get := func(path string, query url.Values) func(context.Context) ([]byte, error) {
		return func(ctx context.Context) ([]byte, error) {
			return bodyOrError(c.Raw(ctx, http.MethodGet, path, query, nil))
		}
	}
	profile := func(kind string, query url.Values) func(context.Context) ([]byte, error) {
		return get("/debug/pprof/"+kind, query)
	}
	seconds := strconv.Itoa(int(debugSampleTime.Seconds()))
	return []bundleFile{
		{"status.json", "GET /v1/status", get("/v1/status", nil)},
		{"members.json", "GET /v1/members", get("/v1/members", nil)},
		{"services.json", "GET /v1/services", get("/v1/services", nil)},
		{"locks.json", "GET /v1/locks", get("/v1/locks", nil)},
		{"keyring.json", "GET /v1/keyring: fingerprints, no keys", get("/v1/keyring", nil)},
		{"config.json", "GET /v1/config: the current settings, and where each comes from", get("/v1/config", nil)},
		{"events.jsonl", "the recent events, as `peer events` prints them", func(ctx context.Context) ([]byte, error) { return bufferedEvents(ctx, c, s) }},
		{"log.txt", "the newest lines of the agent's log", func(ctx context.Context) ([]byte, error) {
			l, err := c.Logs(ctx, api.LogsQuery{})
			var b bytes.Buffer
			for _, line := range l.Lines {
				fmt.Fprintf(&b, "%s %-5s %s: %s\n", line.At.Format(time.RFC3339Nano), line.Level, line.Logger, line.Text)
			}
			return b.Bytes(), err
		}},
		{"metrics-1.txt", "GET /metrics", get("/metrics", nil)},
		{"metrics-2.txt", "GET /metrics, " + seconds + " s later", func(ctx context.Context) ([]byte, error) {
			select {
			case <-time.After(debugSampleTime):
				return get("/metrics", nil)(ctx)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}},
		{"goroutines.txt", "the stacks of the agent's goroutines", profile("goroutine", url.Values{"debug": {"1"}})},
		{"heap.pprof", "for `go tool pprof`: the agent's heap profile", profile("heap", nil)},
		{"cpu.pprof", "for `go tool pprof`: the agent's CPU profile", profile("profile", url.Values{"seconds": {seconds}})},
	}
}

// bodyOrError drops the body of a failed request, and appends the agent's suggested fix to the error.
func bodyOrError(b []byte, err error) ([]byte, error) {
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Fix != "" {
		err = fmt.Errorf("%w; fix: %s", err, p.Fix)
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// bufferedEvents returns the events in the agent's buffer, one JSON value per line.
func bufferedEvents(ctx context.Context, c *api.Client, s api.Status) ([]byte, error) {
	if s.AsOf.IsZero() {
		return nil, fmt.Errorf("the agent did not send its status within %v, so the number of events is unknown", debugSampleTime)
	}
	var b bytes.Buffer
	if s.Events.Seq == 0 {
		return nil, nil
	}
	for e, err := range c.Events(ctx, api.EventID{}) {
		if err != nil {
			return b.Bytes(), err
		}
		line, err := json.Marshal(e)
		if err != nil {
			return b.Bytes(), err
		}
		b.Write(append(line, '\n'))
		if e.Seq >= s.Events.Seq {
			break
		}
	}
	return b.Bytes(), nil
}

// kernelFiles returns the contents of the files in /proc that can be read.
func kernelFiles(names ...string) ([]byte, error) {
	var b bytes.Buffer
	for _, name := range names {
		if text, err := os.ReadFile("/proc/" + name); err == nil {
			fmt.Fprintf(&b, "== /proc/%s\n%s\n", name, text)
		}
	}
	if b.Len() == 0 {
		return nil, errors.New("not available on " + runtime.GOOS)
	}
	return b.Bytes(), nil
}

// minSecretLength is the length below which a secret is not redacted, because it would match
// unrelated text.
const minSecretLength = 4

var urlPasswordPattern = regexp.MustCompile(`://[^/@]*?:([^/?]+)@|sentinel_password=([^&]+)`)

// secretsOf returns the secrets in the settings, in all encodings in which they may appear. The
// bundle should not contain any; redacting them is a precaution, for example against a password
// that was sent as an event.
func secretsOf(cfg agent.Config) []string {
	var found []string
	for _, m := range urlPasswordPattern.FindAllStringSubmatch(cfg.Redis.URL, -1) {
		password, _ := url.PathUnescape(m[1])
		sentinelPassword, _ := url.QueryUnescape(m[2])
		found = append(found, m[1], m[2], password, sentinelPassword)
	}
	for _, path := range []string{cfg.Redis.PasswordFile, cfg.Redis.SentinelPasswordFile, cfg.HTTP.TokenFile, cfg.EncryptFile} {
		if secret.IsMisplacedKey(path) {
			found = append(found, path)
		}
		b, _ := os.ReadFile(path) // a file that cannot be read is skipped
		for line := range strings.Lines(string(b)) {
			key, _, _ := strings.Cut(line, "#")
			found = append(found, strings.TrimSpace(line), strings.TrimSpace(key))
		}
	}
	for _, s := range found {
		quoted, _ := json.Marshal(s) // text always marshals
		found = append(found, string(quoted[1:len(quoted)-1]))
	}
	found = slices.DeleteFunc(found, func(s string) bool { return len(s) < minSecretLength })
	slices.SortFunc(found, func(a, b string) int { return len(b) - len(a) }) // longest first: one may contain another
	return slices.Compact(found)
}

// The user info and the query of a URL may be secret, for example in the URL of a health check.
var (
	urlUserPattern  = regexp.MustCompile(`(https?://)[^\s"'/?#]*@`)
	urlQueryPattern = regexp.MustCompile(`(https?://[^\s"'?#]*\?)(?:\\[^\s"]|[^\s"'#\\])+`) // in JSON, \" ends the query
)

// redact removes the given secrets from b, and the user info and query of every HTTP URL.
func redact(b []byte, secrets []string) []byte {
	b = urlUserPattern.ReplaceAll(b, []byte("$1(redacted)@"))
	b = urlQueryPattern.ReplaceAll(b, []byte("$1(redacted)"))
	for _, s := range secrets {
		b = bytes.ReplaceAll(b, []byte(s), []byte("(redacted)"))
	}
	return b
}
