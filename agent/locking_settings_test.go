package agent_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
)

// The settings for hosted Redis are passed to the lock client. Invalid settings are rejected with a
// suggested fix.
func TestHostedRedisSettingsAreValidatedAndPassedToLockClient(t *testing.T) {
	password := filepath.Join(t.TempDir(), "password")
	writeFile(t, password, "secret\n")
	file := writeConfigFiles(t, map[string]string{
		"peer.yaml": "name: a\nbind: 127.0.0.1:0\nredis: {url: 'rediss+sentinel://h/m', sentinel_password_file: " + password + ", tls: {server_name: db.test}}\n",
	})
	for _, tt := range []struct{ environ, serverName, passwordFile, wantErr string }{
		{"", "db.test", password, ""},
		{"PEER_REDIS_TLS_SERVER_NAME=::1", "::1", password, ""},
		{"PEER_REDIS_URL=rediss+sentinel://h/m?sentinel_password=s", "db.test", "", ""},
		{environ: "PEER_REDIS_TLS_SERVER_NAME=db.test:6380", wantErr: "without scheme, port"},
		{environ: "PEER_REDIS_URL=redis+sentinel://h/m", wantErr: "write rediss://"},
		{environ: "PEER_REDIS_URL=rediss://h", wantErr: "write redis+sentinel://"},
		{environ: "PEER_REDIS_SENTINEL_PASSWORD_FILE=/no/such/file", wantErr: "/no/such/file"},
	} {
		cfg, err := agent.ReadConfig(agent.Sources{File: file, Environ: strings.Fields(tt.environ)})
		if err == nil {
			err = cfg.Validate()
		}
		c := cfg.Redis.Client()
		missingErr := tt.wantErr != "" && !strings.Contains(fmt.Sprint(err), tt.wantErr)
		wrongResult := tt.wantErr == "" && (err != nil || c.ServerName != tt.serverName || c.SentinelPasswordFile != tt.passwordFile)
		if missingErr || wrongResult {
			t.Errorf("server name, sentinel password file, error = %q, %q, %v; want %+v", c.ServerName, c.SentinelPasswordFile, err, tt)
		}
	}
}
