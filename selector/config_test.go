package selector_test

import (
	"log"
	"strings"
	"testing"

	"github.com/peerhq/peer/selector"
)

func TestIgnoredConfigFieldsAreLogged(t *testing.T) {
	defer log.SetOutput(log.Writer())
	for want, cfg := range map[string]selector.Config[string]{
		"":                         {Zone: strings.ToLower, Home: "a", HomeEnough: 1, Self: "a", SelfRule: selector.SelfNever},
		"Home has no effect":       {Home: "a"},
		"HomeEnough has no effect": {HomeEnough: 1},
		"without Config.Home":      {Zone: strings.ToLower},
		"without Config.Self":      {SelfRule: selector.SelfNever},
	} {
		var out strings.Builder
		log.SetOutput(&out)
		cfg.ID = strings.ToLower
		selector.New(cfg)
		got := out.String()
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("log output = %q, want %q", got, want)
		}
	}
}
