// Package keys holds the gossip keys of one peer: which are in force, the file that
// stores them, and how they change on every peer while the cluster runs.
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
// It promises that a recorded message is recognised when it is sent again, by everybody who
// has heard its sender since (see replay.go). A recorded command has no effect at all: it has
// an epoch, the time at which it was given, and an older one is refused. So is one signed
// with an old key, which may have been replaced because it leaked. Key material never
// appears in an error, a log line or a String. Members is called with no lock held.
//
// It does not know how members are found or which are alive: Members tells it. Two
// rotations at the same moment are ordered by their epochs, and the earlier one fails
// with an error.
package keys
