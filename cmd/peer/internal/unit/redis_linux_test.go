package unit

import "testing"

func TestRunningRedisWithoutTheSwitchIsFound(t *testing.T) {
	const (
		absent   = "Id=redis.service\nActiveState=inactive\n\n"
		running  = "Id=valkey.service\nActiveState=active\n"
		ownStop  = "ExecStop={ path=/bin/kill ; argv[]=/bin/kill -s TERM $MAINPID ; ignore_errors=no }\n"
		switches = `ExecStop={ path=/bin/sh ; argv[]=/bin/sh -c [ -z "$$MAINPID" ] || exec /usr/bin/peer redis switch --wait 20s ; ignore_errors=yes }` + "\n"
	)
	for shown, want := range map[string]string{
		"":                          "",
		absent:                      "",
		absent + running:            "valkey.service",
		absent + ownStop + running:  "valkey.service",
		absent + switches + running: "",
	} {
		if got := findUnitWithoutSwitch(shown); got != want {
			t.Errorf("findUnitWithoutSwitch(%q) = %q, want %q", shown, got, want)
		}
	}
}
