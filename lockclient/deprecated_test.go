package lockclient_test

import (
	"testing"
	"time"
)

func TestDeprecatedByHand(t *testing.T) {
	inBubble(t, func(t *testing.T, w testEnv) {
		c := w.client("a")
		automatic := hold(t, c, "automatic")
		manual := hold(t, c, "manual")
		manual.ByHand()
		time.Sleep(w.ttl + time.Second)
		if !automatic.Valid() || manual.Valid() {
			t.Errorf("held after a time to live: automatic %t, manual %t", automatic.Valid(), manual.Valid())
		}
	})
}
