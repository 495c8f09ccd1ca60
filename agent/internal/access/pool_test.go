package access

import "testing"

// The first user can take half of the slots, and the next user half of the rest. An operator can
// take every free slot.
func TestOneUserCannotTakeAllSlots(t *testing.T) {
	p := NewPool(64)
	for _, c := range []struct {
		user User
		want int
	}{
		{User{UID: 1000}, 32},
		{User{UID: AnonymousUID}, 16},
		{User{UID: 1001}, 8},
		{User{UID: 0, IsOperator: true}, 8},
		{User{UID: 1002}, 0},
	} {
		got := 0
		for p.TryAcquire(c.user) {
			got++
		}
		if got != c.want {
			t.Errorf("user %d got %d places, want %d", c.user.UID, got, c.want)
		}
	}
	p.ForceAcquire(User{UID: 1002})
	if p.InUse() != 65 || p.CanAcquire(User{IsOperator: true}) {
		t.Errorf("%d taken, want 65 and none free", p.InUse())
	}
	for range 8 {
		p.Release(User{UID: 0, IsOperator: true})
	}
	if p.CanAcquire(User{UID: 1001}) || !p.CanAcquire(User{UID: 1002}) {
		t.Error("with 7 places free, who has 8 may take one, or who has 1 may not")
	}
}

// An operator's slots do not count against the share of anonymous TCP clients.
func TestOperatorSlotsDoNotCountAgainstUsers(t *testing.T) {
	p := NewPool(8)
	for range 5 {
		p.TryAcquire(User{UID: AnonymousUID, IsOperator: true})
	}
	if !p.TryAcquire(User{UID: AnonymousUID}) {
		t.Error("a user without a place got none of three")
	}
}

// A released slot is free again, and leaves no entry behind.
func TestReleasedSlotIsFreeAgain(t *testing.T) {
	p := NewPool(2)
	u := User{UID: 1000}
	for range 3 {
		if !p.TryAcquire(u) || p.TryAcquire(u) {
			t.Fatal("one user gets one place of two")
		}
		p.Release(u)
	}
	if p.InUse() != 0 || len(p.inUseByUID) != 0 {
		t.Errorf("%d taken, %v", p.InUse(), p.inUseByUID)
	}
}
