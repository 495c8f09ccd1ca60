// Package balance is a client-side load balancer for Go programs on the host of an agent.
// It keeps the agent's list of a service's instances in the program, so that picking a
// live one takes nanoseconds, and it sends HTTP requests with retries.
//
//	web, err := balance.Start(balance.Config{Service: "web"})
//	...
//	defer web.Close()
//	peer, err := web.NextWait(ctx) // peer.HostPort() is where to connect
//
// or, with retries to other peers:
//
//	client := http.Client{Transport: balance.NewTransport(web)}
//	resp, err := client.Get("http://web/")
//
// It imports only agent/api, selector and the standard library. The resolver for gRPC is
// package grpcresolver.
//
// # The view
//
// A [Watch] keeps a view, its copy of the list of instances, up to date by long-polling the
// local agent. When the agent takes an instance out of rotation, the program stops picking it
// a few milliseconds later.
//
// While the agent is down, the Watch keeps the last view; [Watch.View] says how old it is
// and why there is no newer one. The program continues, and still avoids failing peers.
// It learns of failures from [Watch.Report] and from the requests of [Transport].
//
// An agent that has just started does not know all members yet, and an agent that leaves
// removes the services of its host. The Watch therefore checks the agent before it accepts the
// first view, or a view with peers missing: the agent must have joined its cluster and must
// not be leaving. After a restart of the agent, [Config].Settle must also have passed. See
// [api.Client.FollowService].
//
// A Watch holds one long poll open. The agent allows 10,000 long polls, and half as many to a
// user without operator rights.
// Beyond that, the Watch polls every few
// seconds.
//
// A picked peer may still fail to answer: the agent notices a crash within milliseconds,
// but a silent host only after about two seconds. [Transport] then cancels the requests
// in flight to that host. For other protocols, connect with [DialContext].
package balance
