// Package port implements the gossip port: one port number, UDP and TCP, shared by memberlist and
// the heartbeat streams of package watch.
//
// It is memberlist's transport, and adds the following.
//
//   - Multiplexing. The first byte of a stream or datagram identifies its protocol: memberlist's
//     begin with a label, an encryption header or a message type, and those of package watch with
//     WatchMagic. The latter go to Config.OnWatchStream and Config.OnWatchPacket.
//   - Validation. Each message is checked completely before memberlist gets it, because memberlist
//     allocates as much memory as a message claims to need (message_reader.go).
//   - Limits on the number of streams and on their memory. The source address that uses the most
//     loses a stream first, so an attacker needs several addresses to displace a member: 40 if the
//     membership table has 100 KB (stream_limiter.go).
//   - Encryption in memberlist's own format, with the keys of a Sealer. memberlist sees only
//     decrypted messages.
//   - Diagnosis of failed joins, which turns "failed to join" into a cause and a fix (explain.go).
//   - A filter for memberlist's log, which lowers the level of routine lines and rate limits
//     warnings (log.go).
//
// It promises that a sender without a key can neither read nor forge a message, exhaust the memory,
// nor flood the log; that every goroutine has ended when Shutdown returns; and that Config.OnOldKey
// is called for each message encrypted with a key that is being replaced.
//
// It does not know which hosts are members, which keys exist, or what messages mean.
package port
