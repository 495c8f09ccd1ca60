package main

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

func keyringVerb() *verb {
	return &verb{
		name:  "keyring",
		form:  "list|rotate|install|use|remove …",
		short: "show or change the gossip keys",
		long: `
Shows and changes the gossip keys of the whole cluster while it runs. Keys are named by
their fingerprints, and never shown themselves.`,
		examples: `
			# who has which key
			peer keyring list
			# a new key for everybody, the old one good for three more days
			peer keyring rotate`,
		exits: []int{exitNo, exitUnavailable, exitRefused},
		group: groupSetup,
		verbs: []*verb{keyringListVerb(), keyringRotateVerb(), keyringInstallVerb(), keyringUseVerb(), keyringRemoveVerb()},
	}
}

func keyringListVerb() *verb {
	return &verb{
		name:  "list",
		form:  "[-o FORMAT] [--addr ADDR]",
		short: "show which keys each member has",
		long: `
Lists the fingerprints of the gossip keys that each member has. Members encrypt with the
first one. With -o json it prints the body of GET /v1/keyring, unchanged.`,
		examples: `
			peer keyring list`,
		exits: []int{exitUnavailable, exitRefused},
		flags: clientFlags(outputFlag()),
		run: func(inv *invocation) error {
			return inv.printKeyring(http.MethodGet, nil)
		},
	}
}

func keyringRotateVerb() *verb {
	return &verb{
		name:  "rotate",
		form:  "[-o FORMAT] [--addr ADDR] [FILE]",
		short: "change the key of the whole cluster",
		long: `
Makes every member encrypt with a new key, and write it to its key file. The key is the
first one in FILE (- is standard input), or a new random one.

The old key remains valid for decryption for 72 hours (key_grace). So members that are
absent now can come back with it, and then get the new key. The command lists them. You
can repeat it with the same FILE.

If a member cannot write its key file, the command fails and changes nothing. Where key
files are read-only, put the new key first into them, and give such a file as FILE.`,
		examples: `
			peer keyring rotate`,
		exits: []int{exitUnavailable, exitRefused, exitConfig},
		flags: clientFlags(outputFlag()),
		max:   1,
		run: func(inv *invocation) error {
			q := api.KeyringRequest{Op: api.KeyringRotate}
			if len(inv.args) == 1 {
				var err error
				if q.Key, err = inv.readKey(inv.args[0]); err != nil {
					return err
				}
			}
			return inv.printKeyring(http.MethodPost, q)
		},
	}
}

func keyringInstallVerb() *verb {
	return &verb{
		name:  "install",
		form:  "[-o FORMAT] [--addr ADDR] FILE",
		short: "add a key, or start to encrypt a cluster",
		long: `
Adds the first key in FILE (- is standard input) to every member, for decryption.

In a cluster without a key it adds the key to this agent only, as a step towards
encryption: run it on every host, with the same FILE, and set encrypt_file to this FILE
in each peer.yaml. When the last member has the key, all start to encrypt, and refuse
plain text. Until then restart no agent; then restart one after the other, so that they
can store later keys. The command lists the members that still lack the key. Those that
are absent are not waited for: install it there when they are back.`,
		examples: `
			peer keyring install /var/lib/peer/gossip.key`,
		exits: []int{exitUnavailable, exitRefused, exitConfig},
		flags: clientFlags(outputFlag()),
		min:   1, max: 1,
		run: func(inv *invocation) error {
			key, err := inv.readKey(inv.args[0])
			if err != nil {
				return err
			}
			return inv.printKeyring(http.MethodPost, api.KeyringRequest{Op: api.KeyringInstall, Key: key})
		},
	}
}

func keyringUseVerb() *verb {
	return &verb{
		name:  "use",
		form:  "[-o FORMAT] [--addr ADDR] FINGERPRINT",
		short: "encrypt with a key that was added",
		long: `
Makes every member encrypt with the key of this fingerprint, which they must already
have. The old key remains valid for decryption for 72 hours (key_grace).`,
		examples: `
			peer keyring use 3f2a90d1c4b5e677`,
		exits: []int{exitUnavailable, exitRefused},
		flags: clientFlags(outputFlag()),
		min:   1, max: 1,
		run: func(inv *invocation) error {
			return inv.printKeyring(http.MethodPost, api.KeyringRequest{Op: api.KeyringUse, Fingerprint: inv.args[0]})
		},
	}
}

func keyringRemoveVerb() *verb {
	return &verb{
		name:  "remove",
		form:  "[-o FORMAT] [--addr ADDR] FINGERPRINT",
		short: "remove a key from every member",
		long: `
Removes the key of this fingerprint from every member at once. Absent members that have
no other key cannot come back. Other absent members keep the key: repeat the command
when they are back. The key that is used for encryption cannot be removed.`,
		examples: `
			peer keyring remove 3f2a90d1c4b5e677`,
		exits: []int{exitUnavailable, exitRefused},
		flags: clientFlags(outputFlag()),
		min:   1, max: 1,
		run: func(inv *invocation) error {
			return inv.printKeyring(http.MethodPost, api.KeyringRequest{Op: api.KeyringRemove, Fingerprint: inv.args[0]})
		},
	}
}

// readKey returns the first key in the file at path, or on standard input for "-", in
// base64.
func (inv *invocation) readKey(path string) (string, error) {
	if path != "-" {
		keys, err := cluster.ReadKeyFile(path)
		if err != nil {
			return "", withCode(exitConfig, err)
		}
		return base64.StdEncoding.EncodeToString(keys[0]), nil
	}
	b, err := io.ReadAll(io.LimitReader(inv.stdin, 64<<10))
	if err != nil {
		return "", fmt.Errorf("read the key from standard input: %w", err)
	}
	for line := range strings.Lines(string(b)) {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		if key, err := base64.StdEncoding.Strict().DecodeString(line); err != nil || !slices.Contains([]int{16, 24, 32}, len(key)) {
			break
		}
		return line, nil
	}
	return "", withCode(exitConfig, fmt.Errorf("no gossip key on standard input: give the line that peer keygen prints"))
}

// printKeyring reads or changes the keys of all members and prints the result. It returns
// exit code 1 if a member did not make the change, or loses it when it restarts. While a
// cluster is being switched to encryption the latter is normal: its members get their key
// files then.
func (inv *invocation) printKeyring(method string, change any) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	var k api.Keyring
	body, err := inv.ask(method, "/v1/keyring", nil, change, &k)
	if err != nil {
		return err
	}
	var names []string
	failed := 0
	for _, m := range k.Members {
		names = append(names, m.Name)
		if m.Error != "" || m.Note != "" && k.Encrypted {
			failed++
		}
	}
	err = inv.print(f, document{
		body: body, items: "members", names: names,
		table: func(t *table, wide bool) {
			t.header("NAME", "ENCRYPTS WITH", "ALSO DECRYPTS", "NOTE")
			for _, m := range k.Members {
				first, others := "plain text", ""
				if len(m.Keys) > 0 {
					first, others = m.Keys[0], strings.Join(m.Keys[1:], " ")
				}
				if m.Error != "" && len(m.Keys) == 0 {
					first = "?"
				}
				note := m.Note
				if m.Error != "" {
					note = "failed: " + m.Error
				}
				t.add(styleNone, m.Name, first, others, note)
			}
		},
	})
	if err != nil {
		return err
	}
	switch {
	case len(k.Keys) > 0 && !k.Encrypted && len(k.Absent) > 0:
		inv.note("gossip is not encrypted yet; no key has been seen at: %s", few(k.Absent))
	case len(k.Keys) == 0:
		inv.note("gossip is not encrypted; see peer keyring install --help")
	case len(k.Absent) > 0 && k.Until != nil:
		inv.note("absent, but may rejoin with the old key until %s: %s", k.Until.Format("2006-01-02 15:04 MST"), few(k.Absent))
	case len(k.Absent) > 0:
		inv.note("absent, and not asked: %s", few(k.Absent))
	}
	if failed > 0 {
		inv.note("%d of %d members did not make the change, or lose it when they restart", failed, len(k.Members))
		return withCode(exitError, nil)
	}
	return nil
}
