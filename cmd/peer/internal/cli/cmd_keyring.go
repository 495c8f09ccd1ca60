package cli

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/textfile"
)

func keyringCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:           "keyring",
		HandlesSecrets: true,
		Synopsis:       "list|rotate|install|use|remove …",
		ShortSynopsis:  "list|rotate|install|use|remove …",
		Summary:        "show or change the gossip keys",
		Description: `
Shows and changes the gossip keys of the whole cluster while it runs. Keys are identified by
their fingerprints; the keys themselves are never shown.`,
		Examples: `
			# which member has which key?
			peer keyring list
			# a new key for all members; the old one stays valid for three days
			peer keyring rotate`,
		ExitCodes:   []int{exit.Negative, exit.Unavailable, exit.Refused},
		Page:        "keys",
		Subcommands: []*cmdline.Command{keyringListCommand(), keyringRotateCommand(), keyringInstallCommand(), keyringUseCommand(), keyringRemoveCommand()},
	}
}

func keyringListCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "list",
		Synopsis: "[-o FORMAT] [--addr ADDR]",
		Summary:  "show which keys each member has",
		Description: `
Lists the fingerprints of the gossip keys that each member has. Members encrypt with the
first one. With -o json it prints the body of GET /v1/keyring, unchanged.`,
		Examples: `
			peer keyring list`,
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Flags:     clientFlags(outputFlag()),
		Run: action(func(inv *invocation) error {
			return printKeyring(inv, http.MethodGet, nil)
		}),
	}
}

func keyringRotateCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "rotate",
		Synopsis: "[-o FORMAT] [--addr ADDR] [FILE]",
		Summary:  "change the key of the whole cluster",
		Description: `
Makes every member encrypt with a new key, and write it to its key file. The key is the
first one in FILE (- is standard input), or a new random one.

The old key remains valid for decryption for 72 hours (key_grace), so members that are
absent now can come back with it, and then get the new key. The command lists the absent
members. You can run it again with the same FILE.

If a member cannot write its key file, the command fails and changes nothing. If your key
files are read-only, add the new key at the top of each one, and pass one of them as FILE.`,
		Examples: `
			peer keyring rotate`,
		ExitCodes: []int{exit.Unavailable, exit.Refused, exit.Config},
		Flags:     clientFlags(outputFlag()),
		Args:      []cmdline.Arg{{Name: "FILE", Kind: cmdline.Path, Optional: true}},
		Run: action(func(inv *invocation) error {
			q := api.KeyringRequest{Op: api.KeyringRotate}
			if len(inv.Args) == 1 {
				var err error
				if q.Key, err = readKey(inv, inv.Args[0]); err != nil {
					return err
				}
			}
			return printKeyring(inv, http.MethodPost, q)
		}),
	}
}

func keyringInstallCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "install",
		Synopsis: "[-o FORMAT] [--addr ADDR] FILE",
		Summary:  "add a key, or start encrypting a cluster",
		Description: `
Adds the first key in FILE (- is standard input) to every member, for decryption.

If the cluster is not encrypted yet, the command adds the key to this agent only. To turn on
encryption, run it on every host with the same FILE, and set encrypt_file to this FILE in
each peer.yaml. Once the last member has the key, all members start encrypting and reject
plaintext. Do not restart any agent before then. Afterwards, restart them one at a time so
that they can store future keys. The command lists the members that still lack the key. The
cluster does not wait for absent members, so install the key on them when they return.`,
		Examples: `
			peer keyring install /var/lib/peer/gossip.key`,
		ExitCodes: []int{exit.Unavailable, exit.Refused, exit.Config},
		Flags:     clientFlags(outputFlag()),
		Args:      []cmdline.Arg{{Name: "FILE", Kind: cmdline.Path}},
		Run: action(func(inv *invocation) error {
			key, err := readKey(inv, inv.Args[0])
			if err != nil {
				return err
			}
			return printKeyring(inv, http.MethodPost, api.KeyringRequest{Op: api.KeyringInstall, Key: key})
		}),
	}
}

func keyringUseCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "use",
		Synopsis: "[-o FORMAT] [--addr ADDR] FINGERPRINT",
		Summary:  "encrypt with a key that was added",
		Description: `
Makes every member encrypt with the key identified by FINGERPRINT. All members must already
have that key. The old key remains valid for decryption for 72 hours (key_grace).`,
		Examples: `
			peer keyring use 3f2a90d1c4b5e677`,
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Flags:     clientFlags(outputFlag()),
		Args:      []cmdline.Arg{{Name: "FINGERPRINT", Complete: completeFingerprints}},
		Run: action(func(inv *invocation) error {
			return printKeyring(inv, http.MethodPost, api.KeyringRequest{Op: api.KeyringUse, Fingerprint: inv.Args[0]})
		}),
	}
}

func keyringRemoveCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:       "remove",
		Disruptive: true,
		Synopsis:   "[-o FORMAT] [--addr ADDR] FINGERPRINT",
		Summary:    "remove a key from every member",
		Description: `
Removes the key with this fingerprint from every member at once. Absent members that have no
other key cannot come back. Other absent members keep the key: repeat the command when they
are back. The key that is used for encryption cannot be removed.`,
		Examples: `
			peer keyring remove 3f2a90d1c4b5e677`,
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Flags:     clientFlags(outputFlag()),
		Args:      []cmdline.Arg{{Name: "FINGERPRINT", Complete: completeFingerprints}},
		Run: action(func(inv *invocation) error {
			return printKeyring(inv, http.MethodPost, api.KeyringRequest{Op: api.KeyringRemove, Fingerprint: inv.Args[0]})
		}),
	}
}

// readKey returns the first key in the file at path, or on standard input for "-", in
// base64.
func readKey(inv *invocation, path string) (string, error) {
	if path != "-" {
		keys, err := cluster.ReadKeyFile(path)
		if err != nil {
			return "", exit.WithCode(exit.Config, err)
		}
		return base64.StdEncoding.EncodeToString(keys[0]), nil
	}
	b, err := textfile.Read(inv.Stdin, 64<<10)
	if err != nil {
		return "", fmt.Errorf("read the key from standard input: %w", err)
	}
	for line := range strings.Lines(string(b)) {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		if key, err := base64.StdEncoding.Strict().DecodeString(line); err != nil || !slices.Contains([]int{16, 24, 32}, len(key)) {
			break
		}
		return line, nil
	}
	return "", exit.WithCode(exit.Config, fmt.Errorf("no gossip key on standard input: pass the line that peer keygen prints"))
}

// printKeyring reads or changes the keys of all members and prints the result. It returns exit code
// 1 if a member failed to apply the change or to persist it. A failure to persist is ignored while
// the cluster is not yet encrypted, because members have no key files until the switch to
// encryption.
func printKeyring(inv *invocation, method string, request any) error {
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	var keyring api.Keyring
	body, err := inv.request(method, "/v1/keyring", nil, request, &keyring)
	if err != nil {
		return err
	}
	var names []string
	failed := 0
	for _, m := range keyring.Members {
		names = append(names, m.Name)
		notPersisted := m.Note != "" && keyring.Encrypted
		if m.Error != "" || notPersisted {
			failed++
		}
	}
	err = inv.Print(f, output.Document{
		Body: body, ItemsKey: "members", Names: names,
		FillTable: func(t *output.Table, wide bool) {
			t.SetHeader("NAME", "ENCRYPTS WITH", "ALSO DECRYPTS", "NOTE")
			for _, m := range keyring.Members {
				first := "plain text"
				others := ""
				if len(m.Keys) > 0 {
					first = m.Keys[0]
					others = strings.Join(m.Keys[1:], " ")
				}
				if m.Error != "" && len(m.Keys) == 0 {
					first = "?"
				}
				note := m.Note
				if m.Error != "" {
					note = "failed: " + m.Error
				}
				t.Add(output.Plain, m.Name, first, others, note)
			}
		},
	})
	if err != nil {
		return err
	}
	switch {
	case len(keyring.Keys) > 0 && !keyring.Encrypted && len(keyring.Absent) > 0:
		inv.Note("gossip is not encrypted yet; these members are not known to have a key: %s", output.JoinTruncated(keyring.Absent))
	case len(keyring.Keys) == 0:
		inv.Note("gossip is not encrypted; see peer keyring install --help")
	case len(keyring.Absent) > 0 && keyring.Until != nil:
		inv.Note(
			"these members are absent: %s; they can rejoin until %s if they have the key that was just replaced, but an older key may already have expired",
			output.JoinTruncated(keyring.Absent), keyring.Until.Format("2006-01-02 15:04 MST"))
	case len(keyring.Absent) > 0:
		inv.Note("these members are absent and were not contacted: %s", output.JoinTruncated(keyring.Absent))
	}
	if failed > 0 {
		inv.Note("%d of %d members did not make the change, or will lose it when they restart", failed, len(keyring.Members))
		return exit.WithCode(exit.Failed, nil)
	}
	return nil
}
