package access

import "testing"

// One user gets half of the slots, the next half of the rest, and an operator all free
// ones.
func TestOneUserLeavesRoomForOthers(t *testing.T) {
	p := NewPool(64)
	for _, c := range []struct {
		user User
		want int
	}{
		{User{UID: 1000}, 32},
		{User{UID: Anonymous}, 16},
		{User{UID: 1001}, 8},
		{User{UID: 0, Operates: true}, 8},
		{User{UID: 1002}, 0},
	} {
		got := 0
		for p.Take(c.user) {
			got++
		}
		if got != c.want {
			t.Errorf("user %d got %d places, want %d", c.user.UID, got, c.want)
		}
	}
	p.Force(User{UID: 1002})
	if p.Taken() != 65 || p.Has(User{Operates: true}) {
		t.Errorf("%d taken, want 65 and none free", p.Taken())
	}
	for range 8 {
		p.Give(User{UID: 0, Operates: true})
	}
	if p.Has(User{UID: 1001}) || !p.Has(User{UID: 1002}) {
		t.Error("with 7 places free, who has 8 may take one, or who has 1 may not")
	}
}

// An operator over TCP does not share places with the other clients over TCP.
func TestOperatorsTakeNoShare(t *testing.T) {
	p := NewPool(8)
	for range 5 {
		p.Take(User{UID: Anonymous, Operates: true})
	}
	if !p.Take(User{UID: Anonymous}) {
		t.Error("a user without a place got none of three")
	}
}

// A released slot is free again, and leaves no entry behind.
func TestPlacesComeBack(t *testing.T) {
	p := NewPool(2)
	u := User{UID: 1000}
	for range 3 {
		if !p.Take(u) || p.Take(u) {
			t.Fatal("one user gets one place of two")
		}
		p.Give(u)
	}
	if p.Taken() != 0 || len(p.takenBy) != 0 {
		t.Errorf("%d taken, %v", p.Taken(), p.takenBy)
	}
}
