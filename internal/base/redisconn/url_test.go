package redisconn

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for raw, want := range map[string]string{
		"redis://127.0.0.1":             "127.0.0.1:6379",
		"redis://[::1]:7000/2":          "[::1]:7000",
		"redis://[::1]":                 "[::1]:6379",
		"redis://:secret@example.com":   "example.com:6379",
		"rediss://example.com:1":        "example.com:1",
		"unix:///run/redis.sock?db=1":   "/run/redis.sock",
		"redis+sentinel://a,b:1/main/3": "main of a:26379,b:1",
		"rediss+cluster://a:1,b":        "a:1,b:6379",
		"":                              "",
		"redis://a,b":                   "",
		"redis://a:0":                   "",
		"redis://a:65536":               "",
		"redis://a/x":                   "",
		"redis://a/-1":                  "",
		"redis://a?password=x":          "",
		"redis+sentinel://a":            "",
		"redis+cluster://a/1":           "",
		"redis+other://a":               "",
		"unix://host/path":              "",
		"redis:a:1":                     "",
		"redis://a:1/0#note":            "a:1",
		"unix:///run/redis@1/sock":      "/run/redis@1/sock",
		"redis+cluster://a,password=x":  "",
		"unix://":                       "",
		"127.0.0.1:6379":                "",

		"redis+sentinel://a/m?sentinel_password=": "m of a:26379",
	} {
		opt, err := ParseURL(raw)
		got := ""
		if err == nil {
			got = Address(opt)
		}
		leaksPassword := err == nil && strings.Contains(got, "secret")
		if got != want || leaksPassword {
			t.Errorf("%q: parsed URL = %q, %v, want %q", raw, got, err, want)
		}
	}
}

// An unescaped password is either parsed correctly or rejected. No part of it appears in the error
// or the redacted URL.
func TestPasswordInURLIsNeverShown(t *testing.T) {
	forms := map[string]string{
		"redis://:%s@h:1/0": "h:1", "rediss://u:%s@h:1": "h:1", "redis+cluster://:%s@h:1,i:1": "h:1,i:1",
		"redis+sentinel://:%s@h:1/m": "m of h:1", "redis+sentinel://h:1/m?sentinel_password=%s": "m of h:1", "unix://:%s@/s": "/s",
		"redis://h:1?master_name=m&password=%s": "m of h:1", "valkey://:%s@h:1?pool_size=3": "h:1",
	}
	for form, addr := range forms {
		for _, between := range []string{"#", "?", "/", "@", "%", " ", "&", ";", ":", ",", "=", "?%", "?;", "?x=", "?client_name=", "&x=", "@/", "@#", "@?", "/#", "/0#", "/m#"} {
			password := "4711" + between + "Zebra"
			for _, written := range []string{password, strings.ReplaceAll(url.QueryEscape(password), "+", "%20")} {
				raw := fmt.Sprintf(form, written)
				opt, err := ParseURL(raw)
				shown, secret := RedactURL(raw)
				if out := fmt.Sprint(shown, err); !secret || strings.Contains(out, "4711") || strings.Contains(out, "Zebra") {
					t.Errorf("RedactURL(%s) = %q, %v and ParseURL error = %v; want true, and no password in either text", raw, shown, secret, err)
				}
				if err != nil && written != password {
					t.Errorf("ParseURL(%s) failed: %v", raw, err)
				}
				if err == nil && (Address(opt) != addr || opt.Password+opt.SentinelPassword != password) {
					t.Errorf("%s: parsed address = %s and password = %q, want those in the URL", raw, Address(opt), opt.Password+opt.SentinelPassword)
				}
			}
		}
	}
}

func TestRedactURL(t *testing.T) {
	for raw, want := range map[string]string{
		"redis://127.0.0.1:1/2":                          "redis://127.0.0.1:1/2 false",
		"redis://u@a":                                    "redis://u@a false",
		"redis://u:CANARY@a,b":                           "(malformed, not shown) true",
		"redis://u:CANARY@a":                             "redis://u@a true",
		"rediss://:CANARY@[::1]:7":                       "rediss://[::1]:7 true",
		"redis://u:CAN/ARY@a":                            "(malformed, not shown) true",
		"redis://u:1/CANARY@a":                           "(malformed, not shown) true",
		"redis+sentinel://u:1/CANARY@a":                  "(malformed, not shown) true",
		"redis://u:CAN%ARY@a":                            "(malformed, not shown) true",
		"redis://a?password=CANARY":                      "(malformed, not shown) true",
		"redis+sentinel://u:CANARY@a:1,b/m/2":            "redis+sentinel://u@a:1,b/m/2 true",
		"redis+sentinel://a/m?sentinel_password=CANARY":  "redis+sentinel://a/m true",
		"redis+sentinel://a/m?sentinel_username=s":       "redis+sentinel://a/m?sentinel_username=s false",
		"redis+cluster://u:CANARY@[::1]:7000,[::2]:7001": "redis+cluster://u@[::1]:7000,[::2]:7001 true",
		"unix://u:CANARY@/run/redis.sock?db=1":           "unix://u@/run/redis.sock?db=1 true",
		"redis://:CANARY":                                "(malformed, not shown) false",
		"a:6380,password=CANARY":                         "(malformed, not shown) false",
		"rediss://a?ssl_cert_reqs=none":                  "(malformed, not shown) false",
		"rediss://u@a:1?ssl_keyfile=/k":                  "(malformed, not shown) false",
		"redis://a,b?db=1":                               "(malformed, not shown) false",
		"rediss://:CANARY@a?ssl_cert_reqs=none":          "(malformed, not shown) true",
		"rediss://a?ssl_password=CANARY":                 "(malformed, not shown) true",
		"u:CANARY@a":                                     "(malformed, not shown) true",
		"ftp://a":                                        "ftp://a false",
		"":                                               " false",
	} {
		shown, secret := RedactURL(raw)
		if got := fmt.Sprint(shown, " ", secret); got != want {
			t.Errorf("%q: redacted URL = %q, want %q", raw, got, want)
		}
	}
}

func TestParseURLAcceptsGoRedisURLs(t *testing.T) {
	for raw, want := range map[string]string{
		"redis://a/1?dial_timeout=3s&pool_size=1&protocol=3&client_name=x": "a:6379 db 1",
		"redis://a/1?db=2":                   "a:6379 db 2",
		"unix:///s?db=2&max_retries=9":       "/s db 2",
		"valkey://u:p@a":                     "a:6379 login u:p",
		"valkeys+cluster://a/0?read_only=1":  "a:6379 cluster tls",
		"rediss://a?skip_verify=true":        "a:6379 tls unverified",
		"rediss://a?skip_verify=false":       "a:6379 tls",
		"redis://a:1?addr=b:2&addr=c:3":      "a:1,b:2,c:3 cluster",
		"redis+sentinel://a/m?addr=b:2":      "m of a:26379,b:2",
		"redis://a:1?master_name=m&addr=b:2": "m of a:1,b:2",
		"redis://s:t@a:1/3?master_name=m&username=u&password=p&replica_only=true": "m of a:1 db 3 login u:p sentinel s:t",
	} {
		opt, err := ParseURL(raw)
		if err != nil {
			t.Errorf("ParseURL(%s) failed: %v", raw, err)
			continue
		}
		var got strings.Builder
		got.WriteString(Address(opt))
		for _, part := range []struct {
			applies bool
			text    string
		}{
			{opt.DB != 0, fmt.Sprint("db ", opt.DB)},
			{opt.IsClusterMode, "cluster"},
			{opt.TLSConfig != nil, "tls"},
			{opt.TLSConfig != nil && opt.TLSConfig.InsecureSkipVerify, "unverified"},
			{opt.Password != "", "login " + opt.Username + ":" + opt.Password},
			{opt.SentinelPassword != "", "sentinel " + opt.SentinelUsername + ":" + opt.SentinelPassword},
			{opt.ReadOnly || opt.PoolSize != 0 || opt.MaxRetries != 0, "tuned"},
		} {
			if part.applies {
				got.WriteString(" " + part.text)
			}
		}
		if got.String() != want {
			t.Errorf("%s: parsed options = %q, want %q", raw, got.String(), want)
		}
	}
}

func TestParseURLErrorNamesTheRejectedParameter(t *testing.T) {
	for raw, name := range map[string]string{
		"redis://a?ssl_cert_reqs=none":       "ssl_cert_reqs",
		"rediss://a?ssl_cert_reqs=CERT_NONE": "skip_verify=true",
		"rediss://a?ssl_cert_reqs=required":  "redis.tls.ca_file",
		"rediss://a?ssl_keyfile=/k":          "redis.tls.key_file",
		"redis://:p@a?dial_timeout=soon":     "dial_timeout",
		"redis://a?skip_verify=true":         "skip_verify",
		"rediss://a?skip_verify=perhaps":     "skip_verify",
		"redis://a?password=x":               "parameter password",
		"redis://a?sentinel_password=x":      "sentinel_password",
		"redis+sentinel://a/m?master_name=n": "master_name",
	} {
		if _, err := ParseURL(raw); !strings.Contains(fmt.Sprint(err), name) {
			t.Errorf("%s: ParseURL = %v, want an error about %s", raw, err, name)
		}
	}
}
