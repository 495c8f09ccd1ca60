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
			t.Errorf("user %d got %d slots, want %d", c.user.UID, got, c.want)
		}
	}
	p.ForceAcquire(User{UID: 1002})
	if p.InUse() != 65 || p.CanAcquire(User{IsOperator: true}) {
		t.Errorf("after ForceAcquire on a full pool: InUse() = %d, want 65 and CanAcquire false even for an operator", p.InUse())
	}
	for range 8 {
		p.Release(User{UID: 0, IsOperator: true})
	}
	if p.CanAcquire(User{UID: 1001}) || !p.CanAcquire(User{UID: 1002}) {
		t.Error("with 7 slots free, CanAcquire is wrong: want false for the user holding 8 slots and true for the user holding 1")
	}
}

// An operator's slots do not count against the share of anonymous TCP clients.
func TestOperatorSlotsDoNotCountAgainstUsers(t *testing.T) {
	p := NewPool(8)
	for range 5 {
		p.TryAcquire(User{UID: AnonymousUID, IsOperator: true})
	}
	if !p.TryAcquire(User{UID: AnonymousUID}) {
		t.Error("TryAcquire = false for an anonymous user with 3 slots free, want true")
	}
}

// A released slot is free again, and leaves no entry behind.
func TestReleasedSlotIsFreeAgain(t *testing.T) {
	p := NewPool(2)
	u := User{UID: 1000}
	for range 3 {
		if !p.TryAcquire(u) || p.TryAcquire(u) {
			t.Fatal("two TryAcquire calls by one user on a pool of 2 slots did not return true and then false")
		}
		p.Release(u)
	}
	if p.InUse() != 0 || len(p.inUseByUID) != 0 {
		t.Errorf("after Release: InUse() = %d, by user %v; want 0 and no entries", p.InUse(), p.inUseByUID)
	}
}
