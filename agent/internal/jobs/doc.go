// Package jobs is the root of the agent's job layer, and has no code of its own. The layer lies above the leases:
//
//	records      serves what Redis stores about jobs: the history, their records, crontabs and the alerts' log
//	expected     judges jobs and elections
//	suspension   keeps the agent's copy of the suspensions
//
// Only the report of a run stays in package leases, because a lease proves the run's fence.
package jobs
