package agent_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestValidateErrorsNameConfigFields(t *testing.T) {
	for want, cfg := range map[string]agent.Config{
		"Config.Join[1]: ":            {Join: []string{"a", "a:b:c"}},
		"Config.Redis.WaitReplicas: ": {Redis: agent.RedisConfig{WaitReplicas: -1}},
		"set Config.HTTP.TokenFile":   {HTTP: agent.HTTPConfig{Addr: "0.0.0.0:1"}},
		"set Config.Insecure":         {Bind: "0.0.0.0:1"},
	} {
		if got := fmt.Sprint(cfg.Validate()); !strings.Contains(got, want) || strings.Contains(got, "--") {
			t.Errorf("Validate = %q, want %q and no flag name", got, want)
		}
	}
}

func TestIgnoredFieldsAreLogged(t *testing.T) {
	for want, cfg := range map[string]agent.Config{
		"": agent.DefaultConfig(),
		"Prefix has no effect without Config.Redis.URL": {Redis: agent.RedisConfig{Prefix: "a:"}},
		"Config.Ready.RequireRedis":                     {Ready: agent.ReadyConfig{RequireRedis: true}},
		"without Config.DNS.Addr":                       {DNS: agent.DNSConfig{Domain: "a"}},
		"without Config.Consul.Addr":                    {Consul: agent.ConsulConfig{Insecure: true}},
		"without Config.HTTP.Socket":                    {HTTP: agent.HTTPConfig{Pprof: true}},
		"Config.Log.Level":                              {Log: agent.LogConfig{Level: "debug"}},
		"Config.Log.Format":                             {Log: agent.LogConfig{Format: "json"}},
	} {
		cfg.Bind = "127.0.0.1:0"
		cfg.HTTP.Addr = "127.0.0.1:0"
		got := testenv.DefaultLog(func() {
			a, err := agent.Start(cfg)
			if err != nil {
				t.Fatal(err)
			}
			a.Kill()
		})
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("logged %q, want %q", got, want)
		}
	}
}
