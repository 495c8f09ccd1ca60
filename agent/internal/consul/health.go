package consul

import "slices"

// healthService serves /v1/health/service/{service}.
func (h *handler) healthService(q query) readOp {
	return readInstances(h, q, func(i Instance) (healthEntry, bool) {
		e := h.healthEntry(i)
		return e, !q.passing || e.passes()
	})
}

// healthChecks serves /v1/health/checks/{service}: the checks of the service's instances,
// without the node checks.
func (h *handler) healthChecks(q query) readOp {
	op := readInstances(h, query{name: q.name, nodeMeta: q.nodeMeta}, func(i Instance) ([]check, bool) { return i.checks(), true })
	readLists := op.read
	op.read = func() result {
		res := readLists()
		res.doc = q.filterChecks(slices.Concat(res.doc.([][]check)...))
		return res
	}
	return op
}

// healthNode serves /v1/health/node/{node}: the checks of a node and of its services.
func (h *handler) healthNode(q query) readOp {
	return h.readNode(q, []check{}, func(n Node) any {
		out := n.checks()
		for _, i := range h.source.InstancesOn(n) {
			out = append(out, i.checks()...)
		}
		return q.filterChecks(out)
	})
}

// filterChecks returns the checks in all that ?filter matches.
func (q query) filterChecks(all []check) []check {
	out := []check{}
	for _, c := range all {
		if q.matchesFilter(c) {
			out = append(out, c)
		}
	}
	return out
}

// healthState serves /v1/health/state/{state}: all checks with that state, or all checks
// for "any".
func (h *handler) healthState(q query) readOp {
	return readOp{
		read: func() result {
			out := []check{}
			add := func(n Node, checks ...check) {
				for _, c := range checks {
					matchesState := q.name == "any" || c.Status == q.name
					if q.matchesNodeMeta(n) && matchesState && q.matchesFilter(c) {
						out = append(out, c)
					}
				}
			}
			nodes, index := h.source.Nodes()
			var inputs []any
			for _, n := range nodes {
				add(n, n.checks()...)
				inputs = append(inputs, n.checks(), n.Tags)
			}
			services, servicesIndex := h.source.Services()
			for _, s := range services {
				instances, _ := h.source.Instances(s.Name)
				for _, i := range instances {
					if i, listed := i.withoutGrace(); listed {
						add(i.Node, i.checks()...)
					}
				}
			}
			return result{doc: out, sourceIndex: index, inputs: append(inputs, servicesIndex)}
		},
		waitChanged: h.source.NodesChanged,
	}
}
