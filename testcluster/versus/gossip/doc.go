// Command gossip compares peer with serf. It applies the same faults to real agents
// of each product in turn, in isolated network namespaces. It prints a table with a
// row for each measurement: peer's figure, serf's, and their ratio.
//
//	cd testcluster/versus
//	go run ./gossip                    # all rows
//	go run ./gossip -rows kill,cable   # some rows
//	go run ./gossip -list              # which there are
//	go run ./gossip -md                # as Markdown
//	go run ./gossip -mass 50,200       # start, partition and healing of many agents
//
// serf is built at the version in this module's go.mod, and runs with its LAN
// profile. peer is built from this repository, and runs with its defaults. Neither
// has a gossip key unless you pass -encrypt. Clusters have ten agents unless the
// row says otherwise.
//
// # How it measures
//
// Each figure is measured by a worker, which is a copy of this program in its own
// network, mount and process namespaces. The worker starts the agents on separate
// addresses in 127.0.0.0/8, and applies a fault to some of them. It then reads the
// other agents' views until all of them show the expected state at the same time.
// Timing begins just before the signal or the start of the process. Rows that cut
// the network instead put each agent in its own namespace behind a veth pair, and
// silently drop packets between the namespaces.
//
// A peer agent is read through GET /v1/members, which blocks until something
// changes, so its figures include the latency of one HTTP response. A serf agent is
// polled over its RPC port every 5 ms, or every 1% of the elapsed time if that is
// longer, so its figures can be too high by that much. "Out of rotation" means any
// state other than alive. Reports of failed members are counted in the agents'
// logs, so that none is missed between two polls.
//
// Idle costs are measured without reading any views. peer, serf and a baseline of
// bare memberlist (the command bare) run at the same time. CPU time comes from the
// kernel's per-process clock. Traffic comes from the loopback interface's counters,
// and includes headers.
//
// With -mass, reading every view all the time would be most of the load. One agent
// at a time is asked for its number of members; ../README.md has the method.
//
// # What it needs
//
// The command needs Linux, the go tool, and either root or unprivileged user
// namespaces. The row cable and -mass also need ip (iproute2)
// and nft (nftables). It listens only inside its namespaces. However the command
// exits, the kernel removes those namespaces and kills their processes.
//
// Figures depend on the machine, and on what else runs on it: the load is
// printed with them.
package main
