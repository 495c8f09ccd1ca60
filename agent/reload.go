package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/agent/internal/endpoint"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
)

// reloader holds the current settings and applies reloads. Settings that a reload may change must
// be read from the current field. All other settings may also be read from Agent.cfg.
type reloader struct {
	cfg        *Config // the settings at the start
	logger     hclog.Logger
	log        *logging
	endpoint   *endpoint.Endpoint
	membership *membership
	dns        *dnsEndpoint

	loopbackKey []byte // the user's own gossip key, if the agent has started with it

	current atomic.Pointer[Config]

	mu          sync.Mutex         // held during a reload
	fileDigests config.FileDigests // digests of the files that the settings refer to, such as the token file
	consul      *httpserver.Server // nil if not configured
	disk        diskqueue.Queue    // runs the reads of the settings with a timeout, in case the disk hangs

	lastFailed  atomic.Bool  // the last reload failed
	lastSuccess atomic.Int64 // time of the last successful reload or of the start, in Unix nanoseconds

	needsRestart atomic.Pointer[[]string] // the settings that the last successful reload could not apply
}

func (r *reloader) start() {
	r.current.Store(new(*r.cfg))
	r.fileDigests = config.ReadFileDigests(*r.cfg)
	r.lastSuccess.Store(r.cfg.Seams.Now().UnixNano())
	r.logWarnings(*r.cfg)
	r.cfg.warnIgnored()
	r.cfg.warnIgnoredLevel()
}

// serve starts the endpoint's server. It holds mu, so that an early reload request waits until
// the endpoint's server and r.consul are set.
func (r *reloader) serve(consul *httpserver.Server, backend httpapi.Agent) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.consul = consul
	return r.endpoint.Serve(backend)
}

// ProfilingEnabled reports whether programs at the unix socket may profile the process.
func (r *reloader) ProfilingEnabled() bool { return r.current.Load().HTTP.Pprof }

// Reload reads the settings again and applies the changes that need no restart. After
// an error nothing has changed.
func (r *reloader) Reload(ctx context.Context) (api.Reload, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cfg.Reload == nil {
		return api.Reload{}, api.KindNotReloadable.Problem("the settings of this agent come from a program such as `peer dev`",
			"change them in that program, or run `peer agent`, which reads peer.yaml")
	}
	next, err := r.readSettingsWithTimeout(&r.disk)
	r.logWarnings(next)
	var out config.Changes
	if err == nil {
		out, err = r.apply(ctx, next)
		err = next.origins.Locate(err)
	}
	r.lastFailed.Store(err != nil)
	if err != nil {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			r.logger.Error("failed to reload the settings; keeping the old ones", "err", line)
		}
		return api.Reload{}, api.KindBadSettings.Problem(err.Error(), "correct the settings and reload again; nothing was changed")
	}
	r.lastSuccess.Store(r.cfg.Seams.Now().UnixNano())
	r.needsRestart.Store(&out.NeedsRestart)
	if len(out.Applied) > 0 {
		r.logger.Info("settings are reloaded", "applied", strings.Join(out.Applied, " "))
	} else {
		r.logger.Info("settings are reloaded; no changes were applied")
	}
	if len(out.NeedsRestart) > 0 {
		r.logger.Warn("some settings need a restart", "settings", strings.Join(out.NeedsRestart, " "))
	}
	return api.Reload{Applied: out.Applied, Unchanged: out.Unchanged, NeedsRestart: out.NeedsRestart, Warnings: next.Warnings()}, nil
}

// logWarnings logs the warnings about c.
func (r *reloader) logWarnings(c Config) {
	for _, w := range c.Warnings() {
		r.logger.Warn("a setting is valid but probably unintended", "warning", w)
	}
	var names []string
	for _, s := range c.Services {
		if !slices.Contains(names, s.Name) {
			for _, w := range dnsWarnings(s.Name, names) {
				r.logger.Warn(w.Text, "fix", w.Fix)
			}
			names = append(names, s.Name)
		}
	}
}

// readSettingsWithTimeout reads the settings that a restart of this agent would use. It gives up if the
// disk hangs.
func (r *reloader) readSettingsWithTimeout(disk *diskqueue.Queue) (Config, error) {
	var next Config
	err := disk.Do(2*diskqueue.Timeout, func() (err error) {
		next, err = r.readSettings()
		return err
	})
	if errors.Is(err, diskqueue.ErrTimeout) {
		return Config{}, fmt.Errorf("read the settings and the files that they name: %w", err)
	}
	return next, err
}

// readSettings reads the settings without a timeout. It rejects a key file whose primary gossip
// key differs from the one that the cluster uses now.
func (r *reloader) readSettings() (Config, error) {
	next, err := r.cfg.Reload()
	if err != nil || len(r.membership.cluster.View().Members) < 2 {
		return next, err
	}
	theirs := r.membership.cluster.Stats().KeyFingerprint
	ours := ""
	if next.EncryptFile != "" {
		keys, err := cluster.ReadKeyFile(next.EncryptFile)
		if err != nil {
			return next, next.origins.Locate(config.Wrong("encrypt_file", err))
		}
		ours = cluster.Fingerprint(keys[0])
	}
	if r.cfg.UserDefaults && next.wantsLoopbackKey() {
		ours = "of its user"
		if r.loopbackKey != nil {
			ours = cluster.Fingerprint(r.loopbackKey)
		}
	}
	if ours != theirs {
		err = fmt.Errorf("after a restart this agent would have the gossip key %s, and the others have %s: see `peer help keys`",
			cmp.Or(ours, "none"), cmp.Or(theirs, "none"))
	}
	return next, next.origins.Locate(config.Wrong("encrypt_file", err))
}

// apply applies the changes in next. It runs all steps that may fail before it changes
// anything.
func (r *reloader) apply(ctx context.Context, next Config) (config.Changes, error) {
	old := r.current.Load()
	merged := *old
	contents := config.ReadFileDigests(next)
	// Two changes need a restart: an open listener cannot switch between HTTP and
	// HTTPS, and a new DNS listener cannot bind a port that the old one still holds.
	tlsToggled := (old.HTTP.TLS.CertFile == "") != (next.HTTP.TLS.CertFile == "")
	dnsPortInUse := next.DNS.Addr != old.DNS.Addr && collide(next.DNS.Addr, r.dns.addr())
	changes := config.ApplyReload(&merged, next, r.fileDigests, contents, func(path string) bool {
		tlsNeedsRestart := tlsToggled && strings.HasPrefix(path, "http.tls.")
		dnsNeedsRestart := dnsPortInUse && (path == "dns.addr" || path == "dns.insecure")
		return tlsNeedsRestart || dnsNeedsRestart
	})
	// The Redis and gossip key settings need a restart, so merged still has their old file paths.
	// Those files may have been moved, which would fail the validation. So validate a copy with
	// the new paths.
	checked := merged
	checked.Redis = next.Redis
	checked.EncryptFile = next.EncryptFile
	checked.Insecure = merged.Insecure || merged.EncryptFile != ""
	res, err := checked.resolve()
	if err != nil {
		return changes, err
	}
	dns := r.dns.server.Load()
	if merged.DNS.Addr != old.DNS.Addr {
		dns, err = r.dns.open(merged.DNS)
		if err != nil {
			return changes, err
		}
	}
	if err := r.membership.registry.Configure(merged.Tags, res.services); err != nil {
		if merged.DNS.Addr != old.DNS.Addr {
			_ = dns.Close(ctx)
		}
		return changes, err
	}

	merged.origins = changes.Origins(old.origins, next.origins)
	r.current.Store(&merged)
	for _, path := range changes.Applied {
		if digest, ok := contents[path]; ok {
			r.fileDigests[path] = digest
		} else {
			delete(r.fileDigests, path)
		}
	}
	if r.log.setConfigured(merged.Log.Level) {
		changes.MarkApplied("log.level")
	}
	r.endpoint.Reconfigure(merged.httpPolicy(res), res.tls)
	if r.consul != nil {
		r.consul.SetPolicy(merged.httpPolicy(res))
	}
	err = r.membership.cluster.SetSeeds(merged.Join)
	dns.configure(merged.DNS)
	if was := r.dns.server.Swap(dns); was != dns {
		_ = was.Close(ctx) // waits for the queries in progress
	}
	r.membership.registry.Sync()
	return changes, err
}

// effective returns the current settings, including the changes that operators have
// made at run time, and the origin of each.
func (r *reloader) effective() (Config, config.Origins) {
	c := *r.current.Load()
	origins := config.Origins{}
	maps.Copy(origins, c.origins)
	runtime := config.Origin{Name: string(api.OriginRuntime)}
	if level, ok := r.log.currentLevel(); ok {
		c.Log.Level = level
		origins["log.level"] = runtime
	}
	c.Tags = map[string]string{}
	for _, t := range r.membership.registry.Tags().Tags {
		if t.Value != nil {
			c.Tags[t.Key] = *t.Value
		}
		if t.Origin == api.OriginRuntime {
			origins["tags."+t.Key] = runtime
		}
	}
	return c, origins
}

// Settings returns the effective settings, without secrets.
func (r *reloader) Settings() api.Settings {
	c, origins := r.effective()
	out := api.Settings{Schema: api.SchemaSettings}
	for _, v := range config.Values(c, origins) {
		if c.origins == nil {
			v.From = strings.Replace(v.From, config.Origin{}.String(), "program", 1)
		}
		out.Settings = append(out.Settings, api.Setting{Path: v.Path, Value: v.Text, From: v.From})
	}
	return out
}

// SettingsYAML returns the effective settings as a peer.yaml, without secrets.
func (r *reloader) SettingsYAML() ([]byte, error) {
	c, _ := r.effective()
	return c.yaml()
}

// warnings says why the settings in effect differ from those that the last reload read.
func (r *reloader) warnings() (out []api.Warning) {
	if r.lastFailed.Load() {
		out = append(out, api.Warning{
			Code: warning.ReloadRefused, Text: "the last reload was refused: the agent continues with the old settings, and may not start again with the new ones",
			Fix: "`peer reload` says what is wrong with them",
		})
	}
	if paths := r.needsRestart.Load(); paths != nil && len(*paths) > 0 {
		out = append(out, api.Warning{
			Code: warning.RestartDue, Text: "a restart is due, because a reload cannot apply the changes to " + strings.Join(*paths, ", "),
			Fix: "restart the agent, or undo those changes and run `peer reload`",
		})
	}
	return out
}
