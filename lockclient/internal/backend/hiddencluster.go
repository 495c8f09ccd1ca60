package backend

import (
	"context"
	"errors"
	"strconv"
	"sync"
)

// A user-supplied client (Config.Redis) may hide a ClusterClient where unwrap cannot find it, as a
// proxy does that creates its client at the first call. The Backend then sees one server, and only
// commands with a key reach the right node. That is enough for the scripts. This file has what the
// other commands need.

// errHiddenCluster is the error of a command that must reach the node of a key, but has no key.
var errHiddenCluster = errors.New("WaitReplicas needs the nodes of the Cluster, but Config.Redis hides them: give the ClusterClient itself, or embed it")

// clusterSlots is the number of hash slots in a Cluster.
const clusterSlots = 16384

// hiddenPrimaries returns one hash slot of each primary if the user-supplied client hides a
// Cluster, and otherwise nil. It asks Redis only if the client's kind is unknown.
func (b *Backend) hiddenPrimaries(ctx context.Context) ([]int, error) {
	if !b.mayHideCluster.Load() {
		return nil, nil
	}
	reply, err := b.single.read(ctx, "cluster", "slots")
	if lacksCommand(err) { // a ClusterClient cannot work without this command
		b.mayHideCluster.Store(false)
		return nil, nil
	}
	ranges, _ := reply.([]any)
	var slots []int
	seen := map[string]bool{}
	for _, r := range parseSlots(ranges, "") {
		if len(r.Nodes) > 0 && !seen[r.Nodes[0].Addr] {
			seen[r.Nodes[0].Addr] = true
			slots = append(slots, r.Start)
		}
	}
	if len(slots) < 2 { // any command reaches the only primary
		return nil, err
	}
	return slots, nil
}

// lacksCommand reports whether err is the reply of a server that does not have a command, or does
// not allow it. Proxies have words of their own for that.
func lacksCommand(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok || !e.replied {
		return false
	}
	unknownReply := e.Cause == CauseOther && e.Action == NeedsOperator
	return e.Cause == CauseCommand || e.Cause == CausePermission || unknownReply
}

// keyInSlot returns a key with this prefix that hashes to slot.
func keyInSlot(prefix string, slot int) string {
	return prefix + slotTags()[slot%clusterSlots]
}

// slotTags returns a hash tag, with its braces, for each slot.
var slotTags = sync.OnceValue(func() []string {
	tags := make([]string, clusterSlots)
	for i, found := 0, 0; found < clusterSlots; i++ {
		tag := strconv.Itoa(i)
		if slot := slotOf(tag); tags[slot] == "" {
			tags[slot] = "{" + tag + "}"
			found++
		}
	}
	return tags
})

// slotOf returns the hash slot of a hash tag: its CRC-16/XMODEM, modulo the number of slots.
// go-redis does not export this function.
func slotOf(tag string) int {
	var crc uint16
	for i := range len(tag) {
		crc ^= uint16(tag[i]) << 8
		for range 8 {
			crc = crc<<1 ^ 0x1021*(crc>>15)
		}
	}
	return int(crc) % clusterSlots
}
