// Package jobs is the root of the job layer's shared code, which the agent and the commands both use. The layer lies
// above the locks: package ledger stores its data, and nothing below it knows what a job is.
//
// This package converts between the ledger and the API. It has the history, a job's record and the suspensions. The
// packages below it are:
//
//	schedule   cron expressions, and when a job is due
//	recorder   reports runs to the history, and retries
//	declared   the jobs that `peer cron` has declared
//	jobapi     the calls to the agent that only peer's commands make
package jobs
