package consul

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"
)

// services serves /v1/catalog/services: the names of services with their tags. With
// node-meta or a filter only matching instances count.
func (h *handler) services(_ *http.Request, q query) reading {
	return reading{
		read: func() answer {
			all, index := h.source.Services()
			out := map[string][]string{}
			for _, s := range all {
				if len(q.nodeMeta) == 0 && q.matches == nil {
					out[s.Name] = orEmpty(s.Tags)
					continue
				}
				var tags []string
				instances, _ := h.source.Instances(s.Name)
				for _, i := range instances {
					if q.lets(i.Node) && q.keeps(h.listed(i, s.Name)) {
						tags = append(tags, i.Tags...)
						out[s.Name] = orEmpty(sorted(tags))
					}
				}
			}
			return answer{doc: out, source: index}
		},
		changed: func(ctx context.Context, index uint64) error { return h.source.ServicesChanged(ctx, "", index) },
	}
}

// instancesOf answers with a list of the instances of the service in r's path. encode
// converts an instance, or returns false to leave it out.
func instancesOf[T any](h *handler, r *http.Request, q query, encode func(i Instance, service string) (T, bool)) reading {
	name := r.PathValue("service")
	return reading{
		read: func() answer {
			instances, index := h.source.Instances(name)
			var docs []item[T]
			for _, i := range instances {
				if !q.tagged(i.Tags) || !q.lets(i.Node) {
					continue
				}
				if doc, ok := encode(i, name); ok && q.keeps(doc) {
					docs = append(docs, item[T]{i.Node, doc})
				}
			}
			return listOf(h, q, docs, index)
		},
		changed: func(ctx context.Context, index uint64) error { return h.source.ServicesChanged(ctx, name, index) },
	}
}

// catalogService serves /v1/catalog/service/{service}: all instances, healthy or not.
func (h *handler) catalogService(r *http.Request, q query) reading {
	return instancesOf(h, r, q, func(i Instance, name string) (listed, bool) { return h.listed(i, name), true })
}

// nodes serves /v1/catalog/nodes.
func (h *handler) nodes(_ *http.Request, q query) reading {
	return reading{
		read: func() answer {
			all, index := h.source.Nodes()
			var docs []item[node]
			for _, n := range all {
				if doc := h.node(n); q.lets(n) && q.keeps(doc) {
					docs = append(docs, item[node]{n, doc})
				}
			}
			return listOf(h, q, docs, index)
		},
		changed: h.source.NodesChanged,
	}
}

// item is one item of a list, with its node.
type item[T any] struct {
	node Node
	doc  T
}

func docsOf[T any](items []item[T]) []T {
	out := make([]T, len(items))
	for i, x := range items {
		out[i] = x.doc
	}
	return out
}

// listOf answers with items. If ?near names this peer, the nearest come first.
func listOf[T any](h *handler, q query, items []item[T], index uint64) answer {
	a := answer{doc: docsOf(items), source: index}
	if q.near == "_agent" || q.near != "" && q.near == h.me().Name {
		a.nearest = func() any {
			return docsOf(slices.SortedStableFunc(slices.Values(items), func(x, y item[T]) int {
				return cmp.Compare(x.node.distance(), y.node.distance())
			}))
		}
	}
	return a
}

// distance returns n's round-trip time as a sort key. A node that was not measured yet
// comes last.
func (n Node) distance() time.Duration {
	switch {
	case n.Self:
		return -1
	case n.RTT <= 0:
		return time.Hour
	}
	return n.RTT
}

// onNode calls f for each service on the node called name: of several, the one without a
// fault. It returns that node, or nil if there is none, and the index of the nodes.
func (h *handler) onNode(name string, f func(service string, i Instance)) (found *Node, index uint64) {
	all, index := h.source.Nodes()
	for i, n := range all {
		if n.Name == name && (found == nil || n.Fault == "") {
			found = &all[i]
		}
	}
	if found != nil {
		h.servicesOf(*found, f)
	}
	return found, index
}

// servicesOf calls f for each service on n.
func (h *handler) servicesOf(n Node, f func(service string, i Instance)) {
	services, _ := h.source.Services()
	for _, s := range services {
		instances, _ := h.source.Instances(s.Name)
		for _, i := range instances {
			if i.Node.Name == n.Name && i.Node.IP == n.IP && i.Node.Port == n.Port {
				f(s.Name, i)
			}
		}
	}
}

// catalogNode serves /v1/catalog/node/{node}: null for an unknown node.
func (h *handler) catalogNode(r *http.Request, q query) reading {
	return reading{
		read: func() answer {
			services := map[string]service{}
			n, index := h.onNode(r.PathValue("node"), func(s string, i Instance) {
				if doc := i.service(s); q.keeps(doc) {
					services[i.ID] = doc
				}
			})
			if n == nil {
				return answer{source: index}
			}
			return answer{doc: map[string]any{"Node": h.node(*n), "Services": services}, source: index}
		},
		changed: h.source.NodesChanged,
	}
}

// nodeServices serves /v1/catalog/node-services/{node}: the same with a list instead of a
// map.
func (h *handler) nodeServices(r *http.Request, q query) reading {
	return reading{
		read: func() answer {
			doc := struct {
				Node     *node
				Services []service
			}{Services: []service{}}
			n, index := h.onNode(r.PathValue("node"), func(s string, i Instance) {
				if x := i.service(s); q.keeps(x) {
					doc.Services = append(doc.Services, x)
				}
			})
			if n != nil {
				found := h.node(*n)
				doc.Node = &found
			}
			return answer{doc: doc, source: index}
		},
		changed: h.source.NodesChanged,
	}
}

// datacenters serves /v1/catalog/datacenters: there is one.
func (h *handler) datacenters(*http.Request, query) reading {
	return unblocking(func() any { return []string{h.source.Datacenter()} })
}

// unblocking returns a reading for which clients cannot wait.
func unblocking(doc func() any) reading {
	return reading{read: func() answer { return answer{doc: doc(), source: 1} }}
}
