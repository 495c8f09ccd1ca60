package lockclient_test

import (
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient/internal/locktest"
)

func TestDeprecatedByHandMethodDisablesAutomaticRenewal(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		automatic := locktest.Hold(t, c, "automatic")
		manual := locktest.Hold(t, c, "manual")
		manual.ByHand()
		time.Sleep(w.TTL + time.Second)
		if !automatic.Valid() || manual.Valid() {
			t.Errorf("Valid() after the TTL elapsed = %t for the automatically renewed lock and %t for the ByHand lock, want true and false", automatic.Valid(), manual.Valid())
		}
	})
}
