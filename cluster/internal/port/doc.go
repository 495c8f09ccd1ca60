// Package port is the gossip port: one port number, UDP and TCP, shared by memberlist and
// this project's watch streams.
//
// It implements memberlist's transport. The first byte of a stream or datagram tells
// which protocol it belongs to: memberlist's begin with a label, an encryption header or
// a message type, ours with WatchMagic. Ours go to Config.Watch and Config.WatchPacket. A
// stream or datagram is checked completely before memberlist gets it, because
// memberlist allocates as much memory as a message claims to need (see intake.go). The
// number of streams is bounded, and so is their memory. The source that has most loses a
// stream first, so a stranger needs several addresses to displace a member: 40 if the table
// has 100 KB (see guard.go).
// The port encrypts and decrypts in memberlist's own format with the keys of a Sealer;
// memberlist sees only plain text. Each attempt to join is traced, to turn "failed to
// join" into a cause and a fix (see explain.go). memberlist's log lines get a fitting
// level (see log.go).
//
// It promises that a stranger without a key can neither read nor forge a message, exhaust
// the memory, nor flood the log; that every goroutine has ended when Shutdown returns;
// and that Config.Stale is told of each message encrypted with a key that is being
// replaced.
//
// It does not know which peers are members, which keys exist, or what messages mean.
package port
