// Package checks runs the health checks of the services on this host: over HTTP, TCP or gRPC, or
// from the service's own reports (TTL). It executes no commands.
//
// It knows nothing about gossip: a callback reports that the health of a service has
// changed, and the caller then reads the new status from the Checker.
//
// A target that is slow, silent, or sends garbage or endless data costs at most two connections,
// and a bounded amount of memory: one for the current probe, and one for a probe that has timed out and
// may still get a late answer (see [OnlySlow]). It delays no other check. Only the status of
// a target's answer is shown, so a check cannot be used to read data that only this host can reach.
// Redirects are followed on the same host and port only. No status, log line or error contains the
// value of a header.
//
// Health is passing, warning or critical. A new check starts as critical, unless its Spec says
// otherwise, and its first result sets the health. From then on the health improves after Spec.Rise
// consecutive better results, and worsens after Spec.Fall consecutive worse ones. These results
// are an interval apart, with two exceptions. A new check probes more often until its service is
// first in rotation. And if Spec.Rise is not set, a service that was stable, was undrained, has
// registered again or has reopened its port gets one quick return: its first better result is confirmed after 250 ms.
package checks
