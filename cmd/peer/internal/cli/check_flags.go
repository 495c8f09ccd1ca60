package cli

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/secret"
	"github.com/peerhq/peer/internal/base/textfile"
)

// checkRequestFlags configure the request and the TLS verification of an HTTP or gRPC health check.
var checkRequestFlags = []cmdline.Flag{
	{
		Name: "header", Kind: cmdline.List,
		Usage: "make checks send the header `'NAME: VALUE'`; @FILE reads headers from FILE, one per line, which keeps secrets out of the process list",
	},
	{Name: "method", Usage: "use `METHOD` for HTTP checks (default GET)"},
	{Name: "disable-redirects", Kind: cmdline.Switch, Usage: "do not follow redirects in HTTP checks (default: follow them on the same host and port)"},
	{Name: "grpc-use-tls", Kind: cmdline.Switch, Usage: "use TLS for gRPC checks"},
	{Name: "tls-server-name", Usage: "make checks expect a certificate for `NAME` (default: the host in its URL)"},
	{Name: "check-ca-file", Kind: cmdline.Path, Usage: "make checks trust the CA in `FILE`, which the agent reads (default: the system's CAs)"},
	{Name: "tls-skip-verify", Kind: cmdline.Switch, Usage: "make checks accept any certificate"},
}

// checksFromFlags returns the health checks that the flags define. Each of checkRequestFlags applies to
// all checks that support it; it is a usage error if no check does.
func checksFromFlags(inv *invocation) ([]api.ServiceCheck, error) {
	for _, name := range []string{"ttl", "interval", "timeout", "expire-after"} {
		if d := inv.Duration(name); inv.IsSet(name) && d < time.Millisecond {
			return nil, exit.Usagef("--%s %v: want a time such as 10s", name, d)
		}
	}
	for _, name := range []string{"rise", "fall"} {
		if n := inv.Int(name); inv.IsSet(name) && n < 1 {
			return nil, exit.Usagef("--%s %d: want 1 or more", name, n)
		}
	}
	header, err := parseHeader(inv.List("header"))
	if err != nil {
		return nil, err
	}
	caFile := inv.Flag("check-ca-file")
	if caFile != "" { // the agent, which reads it, has another working directory
		if caFile, err = filepath.Abs(caFile); err != nil {
			return nil, fmt.Errorf("--check-ca-file: %w", err)
		}
	}
	ms := func(name string) int64 { return inv.Duration(name).Milliseconds() }
	base := api.ServiceCheck{IntervalMS: ms("interval"), TimeoutMS: ms("timeout"), Rise: inv.Int("rise"), Fall: inv.Int("fall")}
	var out []api.ServiceCheck
	var usedFlags []string // the checkRequestFlags that at least one check supports
	for _, target := range inv.List("check") {
		spec := base
		scheme, rest, _ := strings.Cut(target, "://")
		switch scheme {
		case "http", "https":
			spec.HTTP = target
			spec.Header = header
			spec.Method = inv.Flag("method")
			spec.DisableRedirects = inv.Bool("disable-redirects")
			usedFlags = append(usedFlags, "header", "method", "disable-redirects")
		case "tcp":
			spec.TCP = rest
		case "grpc":
			spec.GRPC = rest
			spec.Header = header
			spec.GRPCUseTLS = inv.Bool("grpc-use-tls")
			usedFlags = append(usedFlags, "header", "grpc-use-tls")
		default:
			return nil, exit.Usagef("--check %s: want http://…, https://…, tcp://HOST:PORT or grpc://HOST:PORT[/SERVICE]", secret.QuoteAddress(target))
		}
		if scheme == "https" || spec.GRPCUseTLS {
			spec.TLSServerName = inv.Flag("tls-server-name")
			spec.CAFile = caFile
			spec.TLSSkipVerify = inv.Bool("tls-skip-verify")
			usedFlags = append(usedFlags, "tls-server-name", "check-ca-file", "tls-skip-verify")
		}
		out = append(out, spec)
	}
	for _, f := range checkRequestFlags {
		if inv.IsSet(f.Name) && !slices.Contains(usedFlags, f.Name) {
			return nil, exit.Usagef(
				"--%s does not apply to any --check: add an http(s):// or grpc:// check that can use it; TLS needs https:// or --grpc-use-tls", f.Name)
		}
	}
	switch ttl := ms("ttl"); {
	case ttl != 0 && len(out) == 0:
		base.TTLMS = ttl
		out = append(out, base)
	case ttl != 0:
		out = append(out, api.ServiceCheck{TTLMS: ttl})
	case len(out) == 0 && base != (api.ServiceCheck{}):
		out = append(out, base) // incomplete: the agent rejects it and names the missing field
	}
	return out, nil
}

// parseHeader parses the values of --header, which have curl's syntax. Its errors never quote a
// header, which may be secret.
func parseHeader(values []string) (*http.Header, error) {
	if len(values) == 0 {
		return nil, nil
	}
	h := http.Header{}
	for _, v := range values {
		lines := []string{v}
		if file, ok := strings.CutPrefix(v, "@"); ok {
			data, err := readHeaderFile(file)
			if err != nil {
				return nil, exit.Usagef("--header: %v", err)
			}
			lines = strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' || r == '\r' })
			if len(lines) == 0 {
				return nil, exit.Usagef("--header: %s is empty", file)
			}
		}
		for _, line := range lines {
			name, value, ok := strings.Cut(line, ":")
			if !ok {
				return nil, exit.Usagef("--header: want 'NAME: VALUE', or @FILE with such lines")
			}
			h.Add(name, strings.TrimSpace(value))
		}
	}
	return &h, nil
}

// maxHeaderFileBytes bounds the read if --header names the wrong file. The agent has a lower limit.
const maxHeaderFileBytes = 64 << 10

func readHeaderFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := textfile.Read(f, maxHeaderFileBytes)
	if errors.Is(err, textfile.ErrTooLarge) {
		return nil, fmt.Errorf("%s is larger than %d KB: name a file that has only lines of 'NAME: VALUE'", path, maxHeaderFileBytes>>10)
	}
	return data, err
}
