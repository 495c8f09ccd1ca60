package agent

import (
	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/internal/base/naming"
)

// optionName names the setting at path in a message: by its field in a Go program.
func optionName(path string) string { return naming.Choose(config.GoField(Config{}, path), path) }

// nameFields puts the field before each error in err, if a Go program has made c without Load.
func (c Config) nameFields(err error) error {
	if c.origins != nil || naming.UsesFlags() {
		return err
	}
	return config.LocateInFields(c, err)
}

// warnIgnored logs the settings that have no effect because another is missing. They are not
// among c.Warnings, which fail a strict validation: hosts may share a file, and get the missing
// setting from a flag.
func (c Config) warnIgnored() {
	logger := c.Seams.Logger
	for _, rule := range []struct {
		group, needs string
		missing      bool
	}{
		{"redis", optionName("redis.url"), c.Redis.URL == ""},
		{"ready.require_redis", optionName("redis.url"), c.Redis.URL == ""},
		{"dns", optionName("dns.addr"), c.DNS.Addr == ""},
		{"consul", optionName("consul.addr"), c.Consul.Addr == ""},
		{"http.pprof", optionName("http.socket"), c.HTTP.Socket == "" || c.HTTP.Socket == "none"},
		{"http.tls", optionName("http.addr"), c.HTTP.Addr == "none" && c.Consul.Addr == ""},
		{"log.format", "a Config.Seams.Logger of that format", logger == nil},
	} {
		if !rule.missing {
			continue
		}
		for _, path := range config.NonDefault(c, rule.group) {
			naming.WarnIgnored(logger, optionName(path), "without "+rule.needs)
		}
	}
}

// warnIgnoredLevel logs if the agent starts at another level than Log.Level. Only a reload changes
// the level of the program's logger.
func (c Config) warnIgnoredLevel() {
	logger := c.Seams.Logger
	applied := logger != nil && logger.GetLevel() == hclog.LevelFromString(c.Log.Level)
	if !applied && len(config.NonDefault(c, "log.level")) > 0 {
		naming.WarnIgnored(logger, "Config.Log.Level", "without a Config.Seams.Logger of that level")
	}
}
