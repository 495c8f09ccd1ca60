package consul

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/internal/rotation"
)

// catalogServices serves /v1/catalog/services: the names of all services with their tags. With
// ?node-meta or ?filter it lists only the services and tags of the matching instances.
func (h *handler) catalogServices(q query) readOp {
	return readOp{
		read: func() result {
			all, index := h.source.Services()
			out := map[string][]string{}
			for _, s := range all {
				if len(q.nodeMeta) == 0 && q.evaluator == nil {
					out[s.Name] = orEmpty(s.Tags)
					continue
				}
				var tags []string
				instances, _ := h.source.Instances(s.Name)
				for _, i := range instances {
					if q.matchesNodeMeta(i.Node) && q.matchesFilter(h.catalogEntry(i)) {
						tags = append(tags, i.Tags...)
						out[s.Name] = orEmpty(sortedUnique(tags))
					}
				}
			}
			return result{doc: out, sourceIndex: index, inputs: index}
		},
		waitChanged: func(ctx context.Context, index uint64) error { return h.source.ServicesChanged(ctx, "", index) },
	}
}

// readInstances returns a readOp that lists the instances of the service that q names. convert
// turns an instance into a list entry, or returns false to leave it out.
func readInstances[T any](h *handler, q query, convert func(Instance) (T, bool)) readOp {
	return readOp{
		read: func() result {
			instances, index := h.source.Instances(q.name)
			match := func(i Instance) (doc T, ok bool) {
				if !q.matchesTags(i.Tags) || !q.matchesNodeMeta(i.Node) {
					return doc, false
				}
				doc, ok = convert(i)
				return doc, ok && q.matchesFilter(doc)
			}
			selected := rotation.Selected(instances, func(i Instance) rotation.Status {
				if _, ok := match(i.onHealthyNode()); !ok {
					return rotation.Out
				}
				return i.Status
			})
			var docs []nodeItem[T]
			for _, i := range instances {
				if i.Status == selected {
					if doc, ok := match(i.onHealthyNode()); ok {
						docs = append(docs, nodeItem[T]{i.Node, doc})
						continue
					}
				}
				i, listed := i.withoutGrace()
				if doc, ok := match(i); ok && listed {
					docs = append(docs, nodeItem[T]{i.Node, doc})
				}
			}
			res := listResult(h, q, docs, index)
			// A change of res.inputs wakes blocking queries. For an unknown service the source
			// returns the index of the whole catalog, which increases whenever any service changes.
			// Leave that index out, to avoid needless wake-ups.
			if len(instances) > 0 {
				res.inputs = index
			}
			return res
		},
		waitChanged: func(ctx context.Context, index uint64) error { return h.source.ServicesChanged(ctx, q.name, index) },
	}
}

// catalogService serves /v1/catalog/service/{service}: all instances, healthy or not.
func (h *handler) catalogService(q query) readOp {
	return readInstances(h, q, func(i Instance) (catalogEntry, bool) { return h.catalogEntry(i), true })
}

// catalogNodes serves /v1/catalog/nodes.
func (h *handler) catalogNodes(q query) readOp {
	return readOp{
		read: func() result {
			all, index := h.source.Nodes()
			var docs []nodeItem[node]
			var excluded []node
			for _, n := range all {
				if doc := h.node(n); q.matchesNodeMeta(n) && q.matchesFilter(doc) {
					docs = append(docs, nodeItem[node]{n, doc})
				} else {
					excluded = append(excluded, doc)
				}
			}
			res := listResult(h, q, docs, index)
			res.inputs = excluded
			return res
		},
		waitChanged: h.source.NodesChanged,
	}
}

// A nodeItem is one entry of a response list, with the node by which ?near sorts it.
type nodeItem[T any] struct {
	node Node
	doc  T
}

func docsOf[T any](items []nodeItem[T]) []T {
	out := make([]T, len(items))
	for i, x := range items {
		out[i] = x.doc
	}
	return out
}

// listResult returns items as a result. If ?near names this agent, the result can also be sorted
// by round-trip time.
func listResult[T any](h *handler, q query, items []nodeItem[T], index uint64) result {
	res := result{doc: docsOf(items), sourceIndex: index}
	namesSelf := q.near != "" && q.near != "_agent" && q.near == h.selfNode().Name
	if q.near == "_agent" || namesSelf {
		res.sortedByRTT = func() any {
			return docsOf(slices.SortedStableFunc(slices.Values(items), func(x, y nodeItem[T]) int {
				return cmp.Compare(x.node.rttSortKey(), y.node.rttSortKey())
			}))
		}
	}
	return res
}

// rttSortKey returns n's round-trip time as a sort key. This agent comes first, and a node that
// has not been measured yet comes last.
func (n Node) rttSortKey() time.Duration {
	switch {
	case n.Self:
		return -1
	case n.RTT <= 0:
		return time.Hour
	}
	return n.RTT
}

// readNode returns a readOp that finds the node named in q, ignoring case, and calls doc to build
// the response body from it. If several nodes match, it prefers a healthy one with exactly that
// name. For an unknown node the response is notFound.
func (h *handler) readNode(q query, notFound any, doc func(Node) any) readOp {
	return readOp{
		read: func() result {
			all, index := h.source.Nodes()
			var found *Node
			for i, n := range all {
				if !strings.EqualFold(n.Name, q.name) {
					continue
				}
				preferred := n.UnhealthyReason == "" && n.Name == q.name
				if found == nil || preferred {
					found = &all[i]
				}
			}
			if found == nil {
				return result{doc: notFound, sourceIndex: index}
			}
			inputs := []any{found.checks()}
			for _, i := range h.source.InstancesOn(*found) {
				inputs = append(inputs, i.service(), i.checks())
			}
			return result{doc: doc(*found), sourceIndex: index, inputs: inputs}
		},
		waitChanged: h.source.NodesChanged,
	}
}

// servicesOn returns the services on n that q's filter matches.
func (h *handler) servicesOn(n Node, q query) []service {
	out := []service{}
	for _, i := range h.source.InstancesOn(n) {
		if s := i.service(); q.matchesFilter(s) {
			out = append(out, s)
		}
	}
	return out
}

func (h *handler) servicesByID(n Node, q query) map[string]service {
	out := map[string]service{}
	for _, s := range h.servicesOn(n, q) {
		out[s.ID] = s
	}
	return out
}

// catalogNode serves /v1/catalog/node/{node}.
func (h *handler) catalogNode(q query) readOp {
	return h.readNode(q, nil, func(n Node) any { return map[string]any{"Node": h.node(n), "Services": h.servicesByID(n, q)} })
}

// nodeServices serves /v1/catalog/node-services/{node}. It is like catalogNode, but returns the
// services as a list instead of a map.
func (h *handler) nodeServices(q query) readOp {
	return h.readNode(q, map[string]any{"Node": nil, "Services": []service{}}, func(n Node) any {
		return map[string]any{"Node": h.node(n), "Services": h.servicesOn(n, q)}
	})
}

// datacenters serves /v1/catalog/datacenters. A cluster is always a single datacenter.
func (h *handler) datacenters(query) readOp {
	return nonBlockingRead(func() any { return []string{h.source.Datacenter()} })
}

// nonBlockingRead returns a readOp for a route that does not support blocking queries.
func nonBlockingRead(doc func() any) readOp {
	return readOp{read: func() result { return result{doc: doc(), sourceIndex: 1} }}
}
