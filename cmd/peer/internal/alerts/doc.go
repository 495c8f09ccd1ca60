// Package alerts implements `peer alerts NAME -- COMMAND`: it gives COMMAND what has changed since the recipient NAME
// was last told.
//
//	decide.go    what has changed, as a pure function of the agent's problems and a book
//	evidence.go  whether a problem that is no longer listed has recovered, or has merely disappeared; also pure
//	book.go      what a recipient has been told, and how a change alters that
//	message.go   the lines and the subject of a message
//	alerts.go    the call that looks, sends and logs
//
// The cluster's book is logged in Redis, and changes under a lock, so one host tells each problem. Each host also has a
// book in a file, for what the others cannot be trusted to see: the problems of its own agent and of its Redis, and what it
// knows first-hand while it sees too few members. A problem counts as told only after COMMAND has succeeded, and is logged
// as untold if COMMAND has failed. So a message may be repeated, but a problem is lost only together with its log.
package alerts
