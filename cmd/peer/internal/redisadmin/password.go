package redisadmin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// AddPassword makes every server and Sentinel accept password too, and use it towards the others. source
// names the password's file in messages.
func (a *admin) AddPassword(ctx context.Context, password, source string) (Result, error) {
	if err := checkPassword(source, password); err != nil {
		return Result{Changes: []Change{}}, err
	}
	a.want.newPassword = password
	return a.changePassword(ctx)
}

// FinishPassword makes every server and Sentinel accept only the configured password.
func (a *admin) FinishPassword(ctx context.Context) (Result, error) { return a.changePassword(ctx) }

func (a *admin) changePassword(ctx context.Context) (Result, error) {
	// An earlier change by hand may have left the hosts with different passwords.
	known := slices.DeleteFunc([]string{a.want.newPassword, a.want.password, a.want.sentinelPassword}, func(p string) bool { return p == "" })
	sc := scope{servers: knownReplicaAddrs, passwords: known, inspect: readSettings}
	return a.reconcile(ctx, func([]Change) plan { return planPassword(a.survey(ctx, sc), a.want) })
}

func knownReplicaAddrs(r report) (addrs []string) {
	for _, replica := range r.knownReplicas() {
		addrs = append(addrs, replica.Addr())
	}
	return addrs
}

// checkPassword refuses a password that would keep a Sentinel from starting, since it saves it unquoted.
func checkPassword(source, password string) error {
	needsQuotes := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) || r == '"' || r == '\'' }
	switch {
	case password == "":
		return unsupported(source + " is missing or empty: put a password there, such as the output of `peer keygen`")
	case strings.ContainsFunc(password, needsQuotes):
		return unsupported("the password in " + source + " has spaces, quotes or several lines, which Sentinel cannot save: use the output of `peer keygen`")
	}
	return nil
}

// hashRule returns the ACL rule that accepts password.
func hashRule(password string) string { return fmt.Sprintf("#%x", sha256.Sum256([]byte(password))) }

func acceptOnly(password string) command {
	return command{"ACL", "SETUSER", "default", "resetpass", hashRule(password)}
}

func (n node) accepts(password string) bool {
	return slices.Contains(n.defaultUser(), hashRule(password))
}

func (n node) acceptsOtherThan(password string) bool {
	return slices.ContainsFunc(n.defaultUser(), func(rule string) bool { return strings.HasPrefix(rule, "#") && rule != hashRule(password) })
}

func planPassword(r report, want goal) plan {
	var p plan
	if want.usesUsers {
		return p.stop(unsupported("this command changes only the password of the default user: for an ACL user, see `peer help redis`"))
	}
	primary, nodes, err := r.allNodes(want)
	p.primary = primary.addr
	if err != nil {
		return p.stop(err)
	}
	p.mustSave = r.monitoring()
	if want.newPassword == "" {
		return p.stop(p.finishPassword(nodes, want))
	}
	for _, n := range nodes { // all accept it before any uses it
		if !n.accepts(want.newPassword) {
			p.change(n, "accept the new password", command{"ACL", "SETUSER", "default", hashRule(want.newPassword)})
		}
	}
	for _, n := range nodes {
		p.usePassword(n, want.name, want.newPassword)
	}
	return p
}

// usePassword makes n log in to the others with password. Sentinel does not reveal its auth-pass, so
// that changes together with sentinel-pass.
func (p *plan) usePassword(n node, name, password string) {
	switch {
	case n.isSentinel && n.config["sentinel-pass"] != password:
		p.change(n, "use the new password",
			command{"SENTINEL", "SET", name, "auth-pass", password}, command{"SENTINEL", "CONFIG", "SET", "sentinel-pass", password})
	case !n.isSentinel && n.config["masterauth"] != password:
		p.change(n, "use the new password", command{"CONFIG", "SET", "masterauth", password})
	}
}

func (p *plan) finishPassword(nodes []node, want goal) error {
	if err := checkPassword("redis.password_file", want.password); err != nil {
		return err
	}
	if want.sentinelPassword != want.password {
		return refusef("this would lock the agents out of the Sentinels: on every host, point redis.sentinel_password_file at the same file " +
			"as redis.password_file and restart the agent, or copy the new password into both files")
	}
	for _, n := range nodes {
		usesAnother := !n.isSentinel && n.config["masterauth"] != want.password
		if usesAnother || !n.accepts(want.password) {
			return refusef("%s does not use the password in redis.password_file: run `peer redis password --add FILE` first, "+
				"and copy FILE over that file on every host", n.label)
		}
	}
	for _, n := range nodes {
		if n.acceptsOtherThan(want.password) {
			for _, other := range nodes { // all use it before any insists on it
				p.usePassword(other, want.name, want.password)
			}
			break
		}
	}
	for _, n := range nodes {
		switch {
		case !n.acceptsOtherThan(want.password):
		case n.isSentinel:
			p.change(n, "refuse all other passwords", acceptOnly(want.password))
		default:
			p.change(n, "refuse all other passwords", command{"CONFIG", "SET", "requirepass", want.password}, acceptOnly(want.password))
		}
	}
	return nil
}

// allNodes returns every server and Sentinel. It fails unless all of them can be changed, because one
// that missed a change would be locked out.
func (r report) allNodes(want goal) (primary node, nodes []node, err error) {
	for _, h := range r.hosts {
		nodes = append(nodes, h.sentinel)
	}
	for _, addr := range slices.Sorted(maps.Keys(r.servers)) {
		nodes = append(nodes, r.servers[addr])
	}
	for _, n := range nodes {
		switch {
		case n.err != nil && !n.denied && !n.isSentinel:
			err = waitf("%s does not respond (%v); start it, or run `peer redis setup` if its host has been replaced", n.label, n.err)
		case n.err != nil:
			err = explainSilence(n)
		case n.checkVersion() != nil:
			err = n.checkVersion()
		case n.config["aclfile"] != "":
			err = refusef("%s keeps its passwords in an aclfile: change them there, as `peer help redis` describes", n.label)
		case n.isOpen() || n.isSentinel && n.view.Master == nil:
			err = refusef("%s has no password, or does not monitor %s: run `peer redis setup` on its host first", n.label, want.name)
		}
		if err != nil {
			return primary, nil, err
		}
	}
	primary, err = r.findPrimary(want.name, r.monitoring())
	return primary, nodes, cmp.Or(err, r.checkNoneMissing(primary, want.servers))
}

func (r report) checkNoneMissing(primary node, servers int) error {
	for _, s := range r.monitoring() {
		for _, other := range s.view.Others {
			isListed := slices.ContainsFunc(r.hosts, func(h host) bool { return h.sentinel.id == other["runid"] })
			if !isListed && other.IsUp() {
				return refusef("redis.url does not list the Sentinel at %s: add it, or turn it off", other.Addr())
			}
		}
	}
	if expected := max(servers, len(primary.replicas())+1); len(r.servers) < expected {
		return waitf("the Sentinels know only %d of the %d servers; start the others, or correct redis.majority_of", len(r.servers), expected)
	}
	return nil
}
