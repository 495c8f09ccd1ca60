package userevent

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
)

func TestEventEndsAfterAMinute(t *testing.T) {
	var o Outgoing
	_, first := o.Add(time.Second)
	o.SetOldest(first)
	number, second := o.Add(2 * time.Second)
	if number != 2 || o.ExpireOldest(time.Minute) {
		t.Fatalf("number %d, kept %v after 59 s", number, o.HasEvents())
	}
	now := time.Minute + time.Second
	if !o.ExpireOldest(now) || o.ExpireOldest(now) || !Expired(first, now) || Expired(second, now) {
		t.Error("want the first event to end once, and the second one to stay")
	}
}

func TestRepeatedEventIsTakenOnce(t *testing.T) {
	var in Incoming
	got := []bool{in.MarkSeen(1), in.MarkSeen(1), in.MarkSeen(3), in.MarkSeen(2)}
	if want := []bool{true, false, true, false}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAnswerOnTheWire(t *testing.T) {
	a := DirectMessage{From: 1, To: 2, Body: []byte("ok")}
	frame := a.Frame()
	if want := "C\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x02ok"; string(frame) != want {
		t.Errorf("got %q, want %q", frame, want)
	}
	if got, err := ParseDirectMessage(frame[1:]); err != nil || !reflect.DeepEqual(got, a) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, n := range []int{15, 17 + MaxStreamBody} {
		if _, err := ParseDirectMessage(make([]byte, n)); !errors.Is(err, core.ErrWire) {
			t.Errorf("%d bytes: got %v, want them refused", n, err)
		}
	}
}
