package cluster

import (
	"reflect"
	"testing"
)

func TestElectionCandidatesRoundTripInMemberRecord(t *testing.T) {
	c := Candidate{Election: "jobs", ID: "a", Shards: 1024}
	for i := range c.Shards {
		c.Owned = append(c.Owned, Claim{i, 1 + uint64(i%2)*(MaxFence-1)}) // maximizes the fence deltas
	}
	later := Candidate{Election: "jobs", ID: "b", Shards: 1 << 20}
	b, err := encodeRecord(record{Candidates: []Candidate{later, c}})
	if err != nil || len(b) > 13<<10 {
		t.Fatalf("encodeRecord() = %d bytes, %v, want at most 13 KiB", len(b), err)
	}
	if r, err := decodeRecord(b); err != nil || !reflect.DeepEqual(r.Candidates, []Candidate{c}) {
		t.Errorf("decodeRecord() = %d candidates, %v, want only candidate \"a\", unchanged", len(r.Candidates), err)
	}
	for _, text := range []string{"!", "AQ", "/////////////w"} {
		if err := new(Claims).UnmarshalText([]byte(text)); err == nil {
			t.Errorf("Claims.UnmarshalText(%q) succeeded, want an error", text)
		}
	}
}
