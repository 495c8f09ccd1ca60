// Package memnet is a simulated network for tests.
//
// The simulated network ([Net], [Host]) carries datagrams and streams between
// hosts in memory, with latency, loss, one-way cuts, refusals, and hosts that
// crash, lose power or are stopped. It opens no socket, starts no goroutine
// that outlives its work, and blocks only on condition variables, channels and
// timers, so that inside a [testing/synctest] bubble it runs in virtual time.
//
// It does not simulate CPU time, congestion or fragmentation. [Host.Pause] blocks
// everything that a process reads and sends, but its timers continue.
package memnet
