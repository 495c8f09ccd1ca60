// Package balance is a client-side load balancer for Go programs that run on the same host as an
// agent. It keeps a copy of a service's instance list in memory, so selecting a live instance (a
// "peer") takes only nanoseconds:
//
//	web, err := balance.Start(balance.Config{Service: "web"})
//	if err != nil {
//		return err
//	}
//	defer web.Close()
//	peer, err := web.NextWait(ctx)
//	if err != nil {
//		return err
//	}
//	fmt.Println("connect to", peer.HostPort())
//
// For HTTP, use a [Transport], which also retries failed requests on other peers:
//
//	client := http.Client{Transport: balance.NewTransport(web)}
//	resp, err := client.Get("http://web/")
//	if err != nil {
//		return err
//	}
//	defer resp.Body.Close()
//
// The package needs no gossip or Redis library. For gRPC, see package
// grpcresolver.
//
// # How the list stays current
//
// A [Watch] long-polls the local agent to update its copy of the instance list, which is called the
// view. When the agent takes an instance out of rotation, your program stops selecting that
// instance a few milliseconds later.
//
// Each Watch keeps one long poll open. The agent allows 10,000 long polls at a time, or half as
// many for a user without operator rights. If that limit is reached, the Watch falls back to
// polling every few seconds.
//
// # When a peer fails
//
// A selected peer may still fail to respond. The agent detects a crash within milliseconds, but it
// needs about two seconds to detect a host that has gone silent. At that point, [Transport] cancels
// the requests in flight to that host. For protocols other than HTTP, connect with [DialContext].
//
// # When the agent is down or restarting
//
// While the agent is down, the Watch keeps using its last view. [Watch.View] reports how old the
// view is and why it cannot be updated. The Watch still avoids failing peers, because it learns
// about failures from [Watch.Report] and from the requests that [Transport] sends.
//
// An agent's list can be incomplete around a restart: an agent that is leaving removes its host's
// services, and one that has just started does not know all the members yet. The Watch therefore
// checks that the agent has joined its cluster and is not leaving. It does this before accepting
// the first view, and whenever peers disappear from the list. After the agent restarts, the Watch
// also ignores lists with missing peers until [Config].Settle has elapsed. See
// [api.Client.FollowService] for details.
package balance
