package httpapi

import (
	"cmp"

	"github.com/peerhq/peer/agent/api"
)

// The API promises that JSON arrays and objects are never null and that each document has a
// schema field. The normalize functions ensure this before a response is encoded. They work on
// copies, because the agent may share the slices and maps that it returns.

func orEmpty[T any](s []T) []T {
	if s == nil {
		return []T{}
	}
	return s
}

func orEmptyMap(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// normalizeMembers modifies m.Members in place, so the caller must own that slice.
func normalizeMembers(m api.Members) api.Members {
	m.Schema = cmp.Or(m.Schema, api.SchemaMembers)
	m.Members = orEmpty(m.Members)
	for i := range m.Members {
		m.Members[i] = normalizeMember(m.Members[i])
	}
	return m
}

func normalizeMember(m api.Member) api.Member {
	m.Tags = orEmptyMap(m.Tags)
	services := make([]api.Service, len(m.Services))
	for i, s := range m.Services {
		s.Tags = orEmpty(s.Tags)
		s.Meta = orEmptyMap(s.Meta)
		services[i] = s
	}
	m.Services = services
	return m
}

func normalizeStatus(s api.Status) api.Status {
	s.Schema = cmp.Or(s.Schema, api.SchemaStatus)
	s.Verdict.Reasons = orEmpty(s.Verdict.Reasons)
	s.Cluster.Seeds = orEmpty(s.Cluster.Seeds)
	s.Cluster.Unseen = orEmpty(s.Cluster.Unseen)
	s.Services.Down = orEmpty(s.Services.Down)
	s.Services.Drained = orEmpty(s.Services.Drained)
	s.Checks = orEmpty(s.Checks)
	s.Warnings = orEmpty(s.Warnings)
	return s
}

func normalizeNext(n api.Next) api.Next {
	n.Schema = cmp.Or(n.Schema, api.SchemaNext)
	peers := make([]api.NextPeer, len(n.Peers))
	for i, p := range n.Peers {
		p.Tags = orEmptyMap(p.Tags)
		peers[i] = p
	}
	n.Peers = peers
	return n
}

func normalizeLocks(l api.Locks) api.Locks {
	l.Schema = cmp.Or(l.Schema, api.SchemaLocks)
	locks := make([]api.Lock, len(l.Locks))
	for i, k := range l.Locks {
		k.Holders = orEmpty(k.Holders)
		k.Waiters = orEmpty(k.Waiters)
		locks[i] = k
	}
	l.Locks = locks
	return l
}
