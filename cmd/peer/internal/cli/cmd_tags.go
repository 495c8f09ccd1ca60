package cli

import (
	"net/http"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func tagsCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "tags",
		Synopsis:      "[-o FORMAT] [--addr ADDR] | set KEY=VALUE... | unset KEY...",
		ShortSynopsis: "| set KEY=VALUE... | unset KEY...",
		Summary:       "show or change this host's tags",
		Description: `
Lists the tags of this host. ` + "`peer members`" + ` shows the tags of all members.

Tags come from the configuration. You can change them with set and unset while the agent
runs; every host sees the change within a second. With a data directory the changes survive
a restart. They are marked runtime in the FROM column, and CONFIGURED shows the value in the
configuration. To undo a change, set the tag to its configured value.`,
		Examples: `
			peer tags
			# move this host to another rack
			peer tags set rack=r2 zone=b
			# which members have the tag?
			peer members --tag rack=r2`,
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Page:      "discovery",
		Flags:     clientFlags(outputFlag()),
		Run: action(func(inv *invocation) error {
			return requestTags(inv, http.MethodGet, nil)
		}),
		Subcommands: []*cmdline.Command{tagsSetCommand(), tagsUnsetCommand()},
	}
}

func tagsSetCommand() *cmdline.Command {
	return &cmdline.Command{
		Name: "set", Synopsis: "[-o FORMAT] [--addr ADDR] KEY=VALUE...", Summary: "set tags on this host",
		Description: "Sets tags on this host, overriding its configuration, and then lists all of its tags.",
		Examples:    "\n\t\t\tpeer tags set role=web rack=r2",
		ExitCodes:   []int{exit.Unavailable, exit.Refused},
		Flags:       clientFlags(outputFlag()),
		Args:        []cmdline.Arg{{Name: "KEY=VALUE", Repeats: true, Keyed: true, Complete: completeTagAssignments}},
		Run: action(func(inv *invocation) error {
			set := map[string]string{}
			for _, kv := range inv.Args {
				k, v, ok := strings.Cut(kv, "=")
				if !ok || k == "" {
					return exit.Usagef("tag %q: want KEY=VALUE", kv)
				}
				set[k] = v
			}
			return requestTags(inv, http.MethodPatch, api.TagsRequest{Set: set})
		}),
	}
}

func tagsUnsetCommand() *cmdline.Command {
	return &cmdline.Command{
		Name: "unset", Synopsis: "[-o FORMAT] [--addr ADDR] KEY...", Summary: "remove tags from this host",
		Description: `
Removes tags from this host and lists the remaining ones. If the agent has a data directory,
the removal survives restarts, even if the tag is in the configuration. To restore such a
tag, set it to its configured value.`,
		Examples:  "\n\t\t\tpeer tags unset canary",
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Flags:     clientFlags(outputFlag()),
		Args:      []cmdline.Arg{{Name: "KEY", Repeats: true, Complete: completeTagKeys}},
		Run: action(func(inv *invocation) error {
			for _, k := range inv.Args {
				if strings.Contains(k, "=") {
					return exit.Usagef("%q: want the KEY alone", k)
				}
			}
			return requestTags(inv, http.MethodPatch, api.TagsRequest{Unset: inv.Args})
		}),
	}
}

// requestTags sends a request to /v1/tags and prints the tags in the answer.
func requestTags(inv *invocation, method string, change any) error {
	var doc api.Tags
	err := inv.requestAndPrint(method, "/v1/tags", change, &doc, func(body []byte) output.Document {
		var keys []string
		for _, t := range doc.Tags {
			if t.Value != nil {
				keys = append(keys, t.Key)
			}
		}
		return output.Document{Body: body, ItemsKey: "tags", Names: keys, FillTable: func(t *output.Table, _ bool) { drawTags(t, doc.Tags) }}
	})
	if err == nil && len(doc.Tags) == 0 {
		inv.Note("this host has no tags; `peer tags set KEY=VALUE` sets one")
	}
	if err == nil && method == http.MethodPatch && !doc.Kept { // Kept means persisted
		inv.Note("%s", notPersistedNote)
	}
	return err
}

// notPersistedNote is printed after a change that a restart of the agent undoes.
const notPersistedNote = "this change is lost if the agent restarts now: it has no data dir, or cannot write to it; " +
	"check data_dir in peer.yaml, or the agent's --data-dir"

func drawTags(t *output.Table, tags []api.Tag) {
	t.SetHeader("KEY", "VALUE", "FROM", "CONFIGURED")
	for _, tag := range tags {
		value := "(unset)"
		configured := "-"
		style := output.Faint
		if tag.Value != nil {
			value = *tag.Value
			style = output.Plain
		}
		if tag.Configured != nil {
			configured = *tag.Configured
		}
		t.Add(style, tag.Key, value, string(tag.Origin), configured)
	}
}
