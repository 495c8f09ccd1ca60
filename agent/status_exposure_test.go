package agent

import (
	"strings"
	"testing"
)

func TestInsecureWarningSaysWhatOtherHostsCanDo(t *testing.T) {
	const addr = "10.0.0.5:7980"
	const anyone = "anyone who can connect to " + addr
	for _, tt := range []struct {
		name, addr, userGroup string
		http                  HTTPConfig
		want                  string
	}{
		{name: "loopback", addr: "127.0.0.1:7980"},
		{name: "no TCP port"},
		{name: "no protection", addr: addr, want: anyone + " can control this agent"},
		{name: "a user group", addr: addr, userGroup: "deploy", want: anyone + " can read this agent's members, services, locks and events"},
		{
			name: "client certificates", addr: addr, http: HTTPConfig{TLS: HTTPTLS{CertFile: "cert", ClientCAFile: "ca"}},
			want: anyone + " with a client certificate can control this agent",
		},
		{
			name: "a token", addr: addr, userGroup: "deploy", http: HTTPConfig{TokenFile: "token"},
			want: "anyone who can read the traffic to " + addr + " can copy the token and control this agent",
		},
		{name: "a token and TLS", addr: addr, http: HTTPConfig{TokenFile: "token", TLS: HTTPTLS{CertFile: "cert"}}},
	} {
		c := &Config{HTTP: tt.http, Access: AccessConfig{UserGroup: tt.userGroup}}
		c.HTTP.Insecure = true
		var texts []string
		for _, w := range exposureWarnings(c, tt.addr) {
			texts = append(texts, w.Text)
			if w.Code != "http_insecure" {
				t.Errorf("%s: the warning's code = %q, want http_insecure", tt.name, w.Code)
			}
		}
		if got := strings.Join(texts, ""); got != tt.want {
			t.Errorf("%s: the warning = %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestOpenConsulPortIsWarnedOfIfItTakesWritesOrTheToken(t *testing.T) {
	for name, tt := range map[string]struct {
		addr, userGroup string
		http            HTTPConfig
		want            string
	}{
		"loopback":         {addr: "127.0.0.1:8500", http: HTTPConfig{Insecure: true, TokenFile: "token"}},
		"only reads":       {addr: ":8500"},
		"a user group":     {addr: ":8500", http: HTTPConfig{Insecure: true}, userGroup: "deploy"},
		"anonymous writes": {addr: ":8500", http: HTTPConfig{Insecure: true}, want: "can register and remove services"},
		"a token":          {addr: ":8500", http: HTTPConfig{TokenFile: "token", TLS: HTTPTLS{CertFile: "cert"}}, want: "can copy the token"},
	} {
		got := consulExposureWarnings(&Config{Consul: ConsulConfig{Addr: tt.addr, Insecure: true}, HTTP: tt.http, Access: AccessConfig{UserGroup: tt.userGroup}})
		if (len(got) == 0) != (tt.want == "") || len(got) > 0 && !strings.Contains(got[0].Text, tt.want) {
			t.Errorf("%s: warnings = %+v, want %q", name, got, tt.want)
		}
	}
}
