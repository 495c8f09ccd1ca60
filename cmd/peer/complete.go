package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/selector"
)

// candidate is a possible completion, with a description.
type candidate struct{ word, about string }

func plain(all ...string) []candidate {
	out := make([]candidate, len(all))
	for i, w := range all {
		out[i].word = w
	}
	return out
}

func verbNames(all []*verb) []candidate {
	var out []candidate
	for _, v := range all {
		out = append(out, candidate{v.name, v.short})
	}
	return out
}

// complete prints the possible completions of the last of words, which may be empty. Each
// line is a word, followed by a tab and its description. It runs no verb.
func (p *program) complete(ctx context.Context, words []string) {
	if slices.Contains(words, "--") {
		return
	}
	last, before := "", words
	if n := len(words); n > 0 {
		last, before = words[n-1], words[:n-1]
	}
	all := verbs()
	var v *verb
	for len(before) > 0 {
		next := findVerb(all, before[0])
		if next == nil {
			break
		}
		v, all, before = next, next.verbs, before[1:]
	}
	var out []candidate
	flag, _, given := strings.Cut(last, "=")
	switch {
	case v == nil && len(before) > 0:
		return
	case v != nil && given && strings.HasPrefix(flag, "-") && v.takesValue(flag):
		for _, c := range p.completeValue(ctx, v, strings.TrimLeft(flag, "-")) {
			out = append(out, candidate{flag + "=" + c.word, c.about})
		}
	case v == nil || (v.verbs != nil && len(before) == 0 && !strings.HasPrefix(last, "-")):
		out = verbNames(all)
		if v != nil && v.run != nil { // the verb also takes arguments
			out = append(out, p.completeArgument(ctx, v, before)...)
		}
	case strings.HasPrefix(last, "-"):
		out = flagCandidates(v)
	default:
		out = p.completeArgument(ctx, v, before)
	}
	for _, c := range out {
		if !strings.HasPrefix(c.word, last) {
			continue
		}
		line := cell(c.word)
		if c.about != "" {
			line += "\t" + cell(c.about)
		}
		fmt.Fprintln(p.stdout, line)
	}
}

func flagCandidates(v *verb) []candidate {
	out := []candidate{{"--help", "the manual of this verb"}}
	for _, f := range v.flags {
		_, about, _ := strings.Cut(flagLine(f), "\t")
		about, _, _ = strings.Cut(about, " [$")
		for _, name := range f.Names() {
			out = append(out, candidate{dashed(name), about})
		}
	}
	return out
}

// completeArgument returns the candidates for an argument, or for the value of
// the flag before it.
func (p *program) completeArgument(ctx context.Context, v *verb, before []string) []candidate {
	if n := len(before); n > 0 && strings.HasPrefix(before[n-1], "-") && v.takesValue(before[n-1]) {
		return p.completeValue(ctx, v, strings.TrimLeft(before[n-1], "-"))
	}
	switch v.name {
	case "members", "forget", "rtt", "doctor":
		return p.memberNames(ctx)
	case "next", "watch", "services":
		return p.serviceNames(ctx, false)
	case "unset":
		return p.tagKeys(ctx)
	case "set":
		keys := p.tagKeys(ctx)
		for i := range keys {
			keys[i].word += "="
		}
		return keys
	case "deregister", "pass":
		return p.serviceNames(ctx, true)
	case "lock", "elect", "locks", "unlock":
		return p.lockNames(ctx)
	case "log-level":
		return plain("trace", "debug", "info", "warn", "error")
	case "use", "remove":
		return p.fingerprints(ctx)
	case "completion":
		return plain("bash", "zsh", "fish")
	case "help":
		return verbNames(verbs())
	}
	return nil
}

func (p *program) completeValue(ctx context.Context, v *verb, flag string) []candidate {
	switch flag {
	case "state":
		return plain(memberStates...)
	case "output", "o":
		return append(plain("table", "wide", "json", "jsonl", "name", "template="), plain(v.formats...)...)
	case "exclude":
		return p.memberNames(ctx)
	case "service":
		return p.serviceNames(ctx, v.name == "drain" || v.name == "undrain")
	case "lock":
		return p.lockNames(ctx)
	case "policy":
		var out []candidate
		for q := selector.Policy(0); ; q++ {
			if _, err := selector.ParsePolicy(q.String()); err != nil {
				return out
			}
			out = append(out, candidate{word: q.String()})
		}
	case "log-level":
		return plain("trace", "debug", "info", "warn", "error")
	case "log-format":
		return plain("text", "json")
	}
	return nil
}

// quietClient returns a client with a short time-out, or nil after an error.
func (p *program) quietClient() *api.Client {
	addr := p.envAddr()
	if addr == "" {
		cfg, _ := p.agentFile("")
		addr = agentAddr(cfg)
	}
	opts, err := api.CredentialsOf(p.env).Options()
	if err != nil {
		return nil
	}
	c, err := api.NewClient(addr, append(opts, api.WithTimeout(completeWithin))...)
	if err != nil {
		return nil
	}
	return c
}

// candidates asks the agent and returns a candidate for each item of the answer, or none
// after an error. Any user of any host can name a service or a lock, and bash inserts what
// it completes without quotes: names that mean more than themselves to a shell are left
// out.
func candidates[T, E any](ctx context.Context, p *program, ask func(*api.Client, context.Context) (T, error), list func(T) []E, of func(E) candidate) []candidate {
	c := p.quietClient()
	if c == nil {
		return nil
	}
	defer c.Close()
	answer, err := ask(c, ctx)
	if err != nil {
		return nil
	}
	var out []candidate
	for _, e := range list(answer) {
		if x := of(e); literal(x.word) {
			out = append(out, x)
		}
	}
	return out
}

// literal reports whether every shell takes word for itself, and peer takes it for an
// argument.
func literal(word string) bool {
	return word != "" && !strings.HasPrefix(word, "-") && !strings.ContainsFunc(word, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_./:@%+,", r)
	})
}

func (p *program) memberNames(ctx context.Context) []candidate {
	return candidates(ctx, p,
		func(c *api.Client, ctx context.Context) (api.Members, error) {
			return c.Members(ctx, api.MembersQuery{})
		},
		func(m api.Members) []api.Member { return m.Members },
		func(m api.Member) candidate { return candidate{m.Name, string(m.State) + " at " + m.Addr} })
}

// serviceNames returns the services of the cluster, or only those of the agent's host.
func (p *program) serviceNames(ctx context.Context, local bool) []candidate {
	return candidates(ctx, p,
		func(c *api.Client, ctx context.Context) (api.Services, error) {
			return c.Services(ctx, api.ServicesQuery{})
		},
		func(s api.Services) []api.ServiceGroup { return s.Services },
		func(g api.ServiceGroup) candidate {
			if local && !slices.ContainsFunc(g.Instances, func(i api.ServiceInstance) bool { return i.Self }) {
				return candidate{}
			}
			return candidate{g.Name, fmt.Sprintf("instances: %d", len(g.Instances))}
		})
}

// tagKeys returns the tags of the agent's host.
func (p *program) tagKeys(ctx context.Context) []candidate {
	return candidates(ctx, p, (*api.Client).Tags,
		func(t api.Tags) []api.Tag { return t.Tags },
		func(t api.Tag) candidate {
			if t.Value == nil {
				return candidate{t.Key, "unset"}
			}
			return candidate{t.Key, "now " + *t.Value}
		})
}

func (p *program) lockNames(ctx context.Context) []candidate {
	return candidates(ctx, p, (*api.Client).Locks,
		func(l api.Locks) []api.Lock { return l.Locks },
		func(l api.Lock) candidate {
			if l.Holder == nil {
				return candidate{l.Name, "nobody holds it"}
			}
			return candidate{l.Name, "held by " + cmp.Or(l.Holder.Node, "somebody")}
		})
}

// fingerprints returns those of the agent's gossip keys.
func (p *program) fingerprints(ctx context.Context) []candidate {
	return candidates(ctx, p, (*api.Client).Keyring,
		func(k api.Keyring) []api.KeyringKey { return k.Keys },
		func(k api.KeyringKey) candidate {
			if k.Primary {
				return candidate{k.Fingerprint, "encrypts"}
			}
			return candidate{k.Fingerprint, "only decrypts"}
		})
}
