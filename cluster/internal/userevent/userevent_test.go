package userevent

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
)

func TestEventExpiresAfterAMinute(t *testing.T) {
	var o Outgoing
	_, first := o.Add(time.Second)
	o.SetOldest(first)
	number, second := o.Add(2 * time.Second)
	if number != 2 || o.ExpireOldest(time.Minute) {
		t.Fatalf("number of the second event = %d, want 2; HasEvents() after 59 s = %v, want true with no event expired", number, o.HasEvents())
	}
	now := time.Minute + time.Second
	if !o.ExpireOldest(now) || o.ExpireOldest(now) || !Expired(first, now) || Expired(second, now) {
		t.Error("after a minute, want the first event to expire exactly once and the second to remain")
	}
}

func TestRepeatedEventIsAcceptedOnce(t *testing.T) {
	var in Incoming
	got := []bool{in.MarkSeen(1), in.MarkSeen(1), in.MarkSeen(3), in.MarkSeen(2)}
	if want := []bool{true, false, true, false}; !reflect.DeepEqual(got, want) {
		t.Errorf("MarkSeen of 1, 1, 3, 2 = %v, want %v", got, want)
	}
}

func TestDirectMessageRoundTrip(t *testing.T) {
	a := DirectMessage{From: 1, To: 2, Body: []byte("ok")}
	frame := a.Frame()
	if want := "C\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x02ok"; string(frame) != want {
		t.Errorf("Frame() = %q, want %q", frame, want)
	}
	if got, err := ParseDirectMessage(frame[1:]); err != nil || !reflect.DeepEqual(got, a) {
		t.Errorf("ParseDirectMessage() = %+v, %v, want %+v", got, err, a)
	}
	for _, n := range []int{15, 17 + MaxStreamBody} {
		if _, err := ParseDirectMessage(make([]byte, n)); !errors.Is(err, core.ErrWire) {
			t.Errorf("ParseDirectMessage(%d bytes) = %v, want ErrWire", n, err)
		}
	}
}
