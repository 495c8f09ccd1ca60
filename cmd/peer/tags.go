package main

import (
	"net/http"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

func tagsVerb() *verb {
	return &verb{
		name:  "tags",
		form:  "[-o FORMAT] [--addr ADDR] | set KEY=VALUE... | unset KEY...",
		short: "show or change the tags of this host",
		long: `
Lists the tags of this host. ` + "`peer members`" + ` shows those of others.

Tags come from the configuration. You can change them with set and unset while the agent
runs; all hosts know within a second. With a data directory the changes survive a
restart. They are marked runtime in the column FROM, and CONFIGURED shows the value in
the configuration. To go back to the configuration, set the tag to its configured value.`,
		examples: `
			peer tags
			# move this host to another rack
			peer tags set rack=r2 zone=b
			# who has it?
			peer members --tag rack=r2`,
		exits: []int{exitUnavailable, exitRefused},
		group: groupAsk,
		flags: clientFlags(outputFlag()),
		run: func(inv *invocation) error {
			return inv.askTags(http.MethodGet, nil)
		},
		verbs: []*verb{tagsSetVerb(), tagsUnsetVerb()},
	}
}

func tagsSetVerb() *verb {
	return &verb{
		name: "set", form: "[-o FORMAT] [--addr ADDR] KEY=VALUE...", short: "set tags of this host",
		long:     "Sets tags of this host, which take precedence over its configuration, and lists all.",
		examples: "\n\t\t\tpeer tags set role=web rack=r2",
		exits:    []int{exitUnavailable, exitRefused},
		flags:    clientFlags(outputFlag()),
		min:      1, max: -1,
		run: func(inv *invocation) error {
			set := map[string]string{}
			for _, kv := range inv.args {
				k, v, ok := strings.Cut(kv, "=")
				if !ok || k == "" {
					return inv.usage("tag %q: want KEY=VALUE", kv)
				}
				set[k] = v
			}
			return inv.askTags(http.MethodPatch, api.TagsRequest{Set: set})
		},
	}
}

func tagsUnsetVerb() *verb {
	return &verb{
		name: "unset", form: "[-o FORMAT] [--addr ADDR] KEY...", short: "remove tags of this host",
		long: `
Removes tags of this host, and lists those that are left. With a data directory a tag from
the configuration also stays removed over a restart, until you set it to its configured value.`,
		examples: "\n\t\t\tpeer tags unset canary",
		exits:    []int{exitUnavailable, exitRefused},
		flags:    clientFlags(outputFlag()),
		min:      1, max: -1,
		run: func(inv *invocation) error {
			for _, k := range inv.args {
				if strings.Contains(k, "=") {
					return inv.usage("%q: want the KEY alone", k)
				}
			}
			return inv.askTags(http.MethodPatch, api.TagsRequest{Unset: inv.args})
		},
	}
}

// askTags sends a request to /v1/tags and prints the tags in the answer.
func (inv *invocation) askTags(method string, change any) error {
	var doc api.Tags
	err := inv.change(method, "/v1/tags", change, &doc, func(body []byte) document {
		var keys []string
		for _, t := range doc.Tags {
			if t.Value != nil {
				keys = append(keys, t.Key)
			}
		}
		return document{body: body, items: "tags", names: keys, table: func(t *table, _ bool) { drawTags(t, doc.Tags) }}
	})
	if err == nil && len(doc.Tags) == 0 {
		inv.note("this host has no tags; `peer tags set KEY=VALUE` sets one")
	}
	if err == nil && method == http.MethodPatch && !doc.Kept {
		inv.note("%s", notKept)
	}
	return err
}

// notKept is printed after a change that a restart of the agent undoes.
const notKept = "this change is lost if the agent restarts now: it has no data dir, or cannot write to it"

func drawTags(t *table, tags []api.Tag) {
	t.header("KEY", "VALUE", "FROM", "CONFIGURED")
	for _, tag := range tags {
		value, configured, style := "(unset)", "-", styleFaint
		if tag.Value != nil {
			value, style = *tag.Value, styleNone
		}
		if tag.Configured != nil {
			configured = *tag.Configured
		}
		t.add(style, tag.Key, value, string(tag.Origin), configured)
	}
}

// change sends a request with body, decodes the answer into doc, and prints the document
// that draw returns.
func (inv *invocation) change(method, path string, body, doc any, draw func(answer []byte) document) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	answer, err := inv.ask(method, path, nil, body, doc)
	if err != nil {
		return err
	}
	return inv.print(f, draw(answer))
}
