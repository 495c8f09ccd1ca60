// Package api is the Go client for the peer agent. Use it to announce a service, find other services
// and take locks. It also has the JSON types of the agent's HTTP API, and imports only the standard
// library.
//
//	client, err := api.NewClientFromEnv("") // the agent on this host
//	if err != nil {
//		return err
//	}
//	defer client.Close()
//
//	// Your server listens on port 8080. Without a check, it would stay in rotation if it hung.
//	check := &api.ServiceCheck{HTTP: "http://127.0.0.1:8080/health", IntervalMS: 5000}
//	web, err := client.Announce(ctx, "web", api.Registration{Port: 8080, Check: check})
//	if err != nil {
//		return err
//	}
//	defer web.Close() // takes the instance out of rotation
//
//	return client.Do(ctx, "reports/daily", api.LockOptions{}, func(ctx context.Context, fence uint64) error {
//		return write(ctx, fence) // ctx ends if the lock is lost
//	})
//
// # Where to start
//
// Most programs need only a small part of the API:
//
//   - Create one [Client] with [NewClientFromEnv], and share it between goroutines.
//   - List your service for as long as your process runs with [Client.Announce].
//   - Run a function under a lock with [Client.Do]. The lock and the announcement both survive a
//     restart of the agent.
//   - Select an instance of another service with [Client.Next]. If you do that for every request,
//     use package agent/balance instead, which selects from a local copy of the instance list.
//   - Receive changes with [Client.FollowService], [Client.FollowMembers] or, for events,
//     [Client.Follow]. All three keep running when the agent restarts.
//   - Check for a [*Problem], whose Kind says why the agent refused a request, and for an
//     [*UnreachableError].
//
// Most other methods and types serve the peer command and administrative tools. `peer help go` has
// complete programs.
//
// # Long polling
//
// If you set Index and Wait in a query, the call blocks until there is data newer than Index, or
// until Wait has elapsed.
//
// # JSON conventions
//
// Timestamps are in RFC 3339 format and in UTC. Durations are numbers of milliseconds, in fields
// whose names end in _ms. Enumerations are strings, and arrays are never null.
//
// Later versions may add fields and enumeration values. Any other change to a JSON document's
// format comes with a new value in its Schema field.
package api
