// Package core decides which members of the cluster are alive. It is a state machine without I/O:
// it has no goroutine, lock, clock, logger, socket or global randomness. The caller passes in one
// Input at a time, with the time at which it happened, and carries out the Output. The same inputs
// always give the same outputs, so a whole cluster of cores can be simulated in one thread and
// replayed from a seed.
//
// The documentation of package cluster states the protocol's rules, and timing.go lists its
// durations.
//
// # Terms
//
//   - An instance is one run of a member, from start to exit. Its record ([Record]) is gossiped.
//   - The incarnation number is SWIM's. Only the instance itself raises it, to refute a
//     suspicion.
//   - Metadata is a member's tags and services. It is versioned and sent apart from the record.
//   - The ring orders the alive and suspect members by a hash of their ID. A member's partners are
//     its neighbours on the ring. They exchange heartbeats with it over TCP connections (watch
//     streams), and vote on whether it is alive.
//   - A verdict is the decision that a member is suspect or failed.
//   - A member is in rotation while it is alive, so that load balancing may select it.
//   - Damping keeps a member that flaps out of rotation for a while.
//
// # Components
//
// The components of Core share the table's rows and env. A component may read the fields of
// another, but writes only its own.
//
//   - table stores the records, and view derives the state that users see.
//   - merger applies received records, metadataSync fetches and publishes metadata, and
//     identityResolver decides which instance replaces another.
//   - watchSet chooses the partners, detector turns their heartbeats into evidence, and voting
//     turns evidence into verdicts. confidence tracks how reliable the local evidence is.
//   - selfState refutes verdicts on the local member, diagnoses its faults and damps it.
//   - broadcaster gossips changes, and heartbeats forwards when each member was last seen.
//   - antiEntropy exchanges tables with reachable members, and reconnector dials lost ones.
package core
