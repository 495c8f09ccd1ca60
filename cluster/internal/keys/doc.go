// Package keys manages the gossip encryption keys of one peer: the installed keys, the file that
// stores them, and key changes across the running cluster.
//
// It provides a Keyring, which encrypts and decrypts (it is the Sealer of package port)
// and signs frames that must come from a holder of a key. Install, Use, Remove and Rotate
// change the keys of every member. A command goes to each live member over its own
// stream, encrypted and signed with a key that both have. Each member answers with the
// result, so that the caller knows which ones need attention. A rotation installs the new
// key everywhere, then encrypts with it, and removes the old one after a grace period. A
// member that was absent and returns with the old key in that time is accepted, and gets
// the new key from the members that hear it (see handoff.go). A cluster in plain text can
// be switched to encryption while it runs (see switch.go).
//
// It protects against replay: a recorded message is recognised when it is sent again, by every
// member that has received a message from the same sender since (see replay.go). A replayed
// command has no effect at all. Each command has an epoch, the time at which it was issued, and a
// command with an older epoch is refused. So is a command signed with an old key, which may have
// been replaced because it leaked. Key material never appears in an error, a log line or a
// String. Members is called with no lock held.
//
// The package does not track membership; the Members interface provides it. Two concurrent
// rotations are ordered by their epochs, and the earlier one fails with an error.
package keys
