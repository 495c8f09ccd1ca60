package lockclient

import "testing"

// Parsing INFO never yields a negative lag or an unexpected field.
func FuzzServerInfo(f *testing.F) {
	f.Add("uptime_in_seconds:4294967295\r\nrole:master\r\nslave0:ip=::1,port=1,state=online,lag=9223372037\r\n")
	f.Fuzz(func(t *testing.T, s string) {
		for _, r := range replicasOf(s) {
			if r.Lag < 0 {
				t.Errorf("replicasOf(%q) includes %+v, want no negative lag", s, r)
			}
		}
		if got := parseInfoFields(s + "\r\nrole:slave\r\nother:x\r\n"); got["role"] != "slave" || got["other"] != "" {
			t.Errorf(`parseInfoFields with prefix %q = %v, want role "slave" and no field named "other"`, s, got)
		}
	})
}
