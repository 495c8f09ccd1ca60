package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/selector"
)

// completionTimeout bounds how long a completion may wait for the agent.
const completionTimeout = time.Second

// agentCandidates calls fetch on the agent and returns a completion candidate for each item of the
// response, or nil after an error. It leaves out names with shell metacharacters: any user on any
// host can name a service or a lock, and bash inserts completions without quotes.
func agentCandidates[T, E any](
	call *cmdline.Call, fetch func(*api.Client, context.Context) (T, error), items func(T) []E, toCandidate func(E) cmdline.Candidate,
) []cmdline.Candidate {
	c, err := newLocator(call).Client(api.WithTimeout(completionTimeout))
	if err != nil {
		return nil
	}
	defer c.Close()
	answer, err := fetch(c, call)
	if err != nil {
		return nil
	}
	var out []cmdline.Candidate
	for _, e := range items(answer) {
		if candidate := toCandidate(e); isShellSafe(candidate.Word) {
			out = append(out, candidate)
		}
	}
	return out
}

// isShellSafe reports whether word needs no quoting in any shell, and cannot be mistaken for a flag.
func isShellSafe(word string) bool {
	return word != "" && !strings.HasPrefix(word, "-") && !strings.ContainsFunc(word, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_./:@%+,", r)
	})
}

func completeMembers(call *cmdline.Call) []cmdline.Candidate {
	return agentCandidates(call,
		func(c *api.Client, ctx context.Context) (api.Members, error) {
			return c.Members(ctx, api.MembersQuery{})
		},
		func(m api.Members) []api.Member { return m.Members },
		func(m api.Member) cmdline.Candidate {
			return cmdline.Candidate{Word: m.Name, Description: string(m.State) + " at " + m.Addr}
		})
}

// serviceCandidates returns the names of the cluster's services. If local is set, it returns only
// services with an instance on the agent's host.
func serviceCandidates(call *cmdline.Call, local bool) []cmdline.Candidate {
	return agentCandidates(call,
		func(c *api.Client, ctx context.Context) (api.Services, error) {
			return c.Services(ctx, api.ServicesQuery{})
		},
		func(s api.Services) []api.ServiceGroup { return s.Services },
		func(g api.ServiceGroup) cmdline.Candidate {
			if local && !slices.ContainsFunc(g.Instances, func(i api.ServiceInstance) bool { return i.Self }) {
				return cmdline.Candidate{}
			}
			return cmdline.Candidate{Word: g.Name, Description: fmt.Sprintf("instances: %d", len(g.Instances))}
		})
}

// completeTagKeys completes the tag keys of the agent's host.
func completeTagKeys(call *cmdline.Call) []cmdline.Candidate {
	return agentCandidates(call, (*api.Client).Tags,
		func(t api.Tags) []api.Tag { return t.Tags },
		func(t api.Tag) cmdline.Candidate {
			if t.Value == nil {
				return cmdline.Candidate{Word: t.Key, Description: "unset"}
			}
			return cmdline.Candidate{Word: t.Key, Description: "now " + *t.Value}
		})
}

func completeLocks(call *cmdline.Call) []cmdline.Candidate {
	return agentCandidates(call, (*api.Client).Locks,
		func(l api.Locks) []api.Lock { return l.Locks },
		func(l api.Lock) cmdline.Candidate {
			if l.Holder == nil {
				return cmdline.Candidate{Word: l.Name, Description: "nobody holds it"}
			}
			return cmdline.Candidate{Word: l.Name, Description: "held by " + cmp.Or(l.Holder.Node, "somebody")}
		})
}

// completeFingerprints completes the fingerprints of the agent's gossip keys.
func completeFingerprints(call *cmdline.Call) []cmdline.Candidate {
	return agentCandidates(call, (*api.Client).Keyring,
		func(k api.Keyring) []api.KeyringKey { return k.Keys },
		func(k api.KeyringKey) cmdline.Candidate {
			if k.Primary {
				return cmdline.Candidate{Word: k.Fingerprint, Description: "encrypts"}
			}
			return cmdline.Candidate{Word: k.Fingerprint, Description: "only decrypts"}
		})
}

func completeServices(call *cmdline.Call) []cmdline.Candidate { return serviceCandidates(call, false) }

func completeLocalServices(call *cmdline.Call) []cmdline.Candidate {
	return serviceCandidates(call, true)
}

// completeTagAssignments completes KEY= for each tag of the agent's host.
func completeTagAssignments(call *cmdline.Call) []cmdline.Candidate {
	keys := completeTagKeys(call)
	for i := range keys {
		keys[i].Word += "="
	}
	return keys
}

// completePolicies completes the load balancing policies: all of package selector, and "owner".
func completePolicies(*cmdline.Call) (out []cmdline.Candidate) {
	for policy := selector.Policy(0); ; policy++ {
		if _, err := selector.ParsePolicy(policy.String()); err != nil {
			return append(out, cmdline.Candidate{Word: string(api.PolicyOwner)})
		}
		out = append(out, cmdline.Candidate{Word: policy.String()})
	}
}

var completeLogLevels = cmdline.FixedCompleter("trace", "debug", "info", "warn", "error")
