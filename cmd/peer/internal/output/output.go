// Package output prints the results of commands as tables, JSON, names or through a template. It
// removes control characters, so that text from other hosts cannot control the terminal.
package output

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/template"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/spell"
)

// A Printer writes the output and the messages of one command.
type Printer struct {
	Stdout, Stderr io.Writer
	Name           string // the name of the command, such as "services register"
	NoColour       bool   // disables colour even on a terminal
	NoteQueue      *Queue // if set, Note writes to this queue instead of Stderr
}

// Note prints a message to Stderr, prefixed with the name of the command.
func (p *Printer) Note(text string, a ...any) {
	to := p.Stderr
	if p.NoteQueue != nil {
		to = p.NoteQueue
	}
	fmt.Fprintf(to, "peer %s: %s\n", p.Name, Sanitize(fmt.Sprintf(text, a...)))
}

// Warn prints warnings about the settings.
func (p *Printer) Warn(warnings []string) {
	for _, w := range warnings {
		p.Note("warning: %s", w)
	}
}

// UseColour reports whether output to w should be coloured.
func (p *Printer) UseColour(w io.Writer) bool { return !p.NoColour && IsTerminal(w) }

// A Format is the parsed value of the flag -o.
type Format struct {
	Kind     string
	template *template.Template
}

// Formats lists the output formats that every command supports, besides template=TEXT.
var Formats = []string{"table", "wide", "json", "jsonl", "name"}

// ParseFormat parses the value of -o. extra lists the additional formats of the command.
func ParseFormat(s string, extra ...string) (Format, error) {
	kind, text, hasText := strings.Cut(s, "=")
	words := slices.Concat(extra, Formats)
	switch {
	case s == "":
		return Format{Kind: "table"}, nil
	case kind == "template" && hasText:
		t, err := template.New("-o").Option("missingkey=error").Funcs(template.FuncMap{"json": toJSON}).Parse(text)
		if err != nil {
			return Format{}, exit.Usagef("the template does not parse: %v", err)
		}
		return Format{Kind: kind, template: t}, nil
	case hasText:
	case slices.Contains(words, kind):
		return Format{Kind: kind}, nil
	}
	text = fmt.Sprintf("unknown output format %q; want %s", s, strings.Join(append(words, "template=TEXT"), "|"))
	if near := spell.Nearest(kind, append(words, "template")); near != "" && near != kind {
		text = fmt.Sprintf("unknown output format %q; did you mean %q?", s, near)
	}
	return Format{}, exit.Usagef("%s", text)
}

func toJSON(v any) (string, error) {
	b, err := json.Marshal(v)
	return string(escapeJSON(b)), err
}

// A Document is the result of a command, in a form that can be printed in every format.
type Document struct {
	Body []byte // the JSON, usually as the agent sent it
	// ItemsKey is the JSON key of a list in Body. The formats jsonl and template print one line for
	// each item of that list. If ItemsKey is empty, Body is printed as one item.
	ItemsKey  string
	Names     []string                  // the lines of -o name
	FillTable func(t *Table, wide bool) // fills the table of -o table and -o wide
}

// Print prints d in the format f.
func (p *Printer) Print(f Format, d Document) error {
	switch f.Kind {
	case "json":
		return p.PrintBody(escapeJSON(d.Body))
	case "jsonl", "template":
		return p.printItems(f, d)
	case "name":
		for _, n := range d.Names {
			if _, err := fmt.Fprintln(p.Stdout, strings.ReplaceAll(Sanitize(n), "\n", " ")); err != nil {
				return err
			}
		}
		return nil
	}
	t := &Table{}
	d.FillTable(t, f.Kind == "wide")
	return t.Write(p.Stdout, p.UseColour(p.Stdout))
}

// PrintBody prints body unchanged. On a terminal it adds a missing final newline.
func (p *Printer) PrintBody(body []byte) error {
	_, err := p.Stdout.Write(body)
	if err == nil && !bytes.HasSuffix(body, []byte("\n")) && IsTerminal(p.Stdout) {
		_, err = fmt.Fprintln(p.Stdout)
	}
	return err
}

func (p *Printer) printItems(f Format, d Document) error {
	items, err := d.split()
	if err != nil {
		return err
	}
	for _, item := range items {
		var out bytes.Buffer
		if f.Kind == "jsonl" {
			if err := json.Compact(&out, escapeJSON(item)); err != nil {
				return err
			}
		} else {
			var v any
			dec := json.NewDecoder(bytes.NewReader(item))
			dec.UseNumber()
			if err := dec.Decode(&v); err != nil {
				return fmt.Errorf("read the response: %w", err)
			}
			if err := f.template.Execute(&out, v); err != nil {
				if ee, ok := errors.AsType[template.ExecError](err); ok {
					err = ee.Err
				}
				return exit.Usagef("the template cannot be applied to this output: %v", err)
			}
		}
		s := out.String()
		if f.Kind == "template" && IsTerminal(p.Stdout) {
			s = Sanitize(s)
		}
		if _, err := fmt.Fprintln(p.Stdout, s); err != nil {
			return err
		}
	}
	return nil
}

// split returns the items of the list in the body, or the body itself.
func (d Document) split() ([]json.RawMessage, error) {
	if d.ItemsKey == "" {
		return []json.RawMessage{d.Body}, nil
	}
	var m map[string]json.RawMessage
	if err := json.Unmarshal(d.Body, &m); err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	var items []json.RawMessage
	if err := json.Unmarshal(m[d.ItemsKey], &items); err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	return items, nil
}

// PrintItem prints one item of a stream as a line of JSON, or through the template of f.
func (p *Printer) PrintItem(f Format, item any) error {
	b, err := json.Marshal(item)
	if err != nil {
		return err
	}
	if f.Kind == "json" {
		f.Kind = "jsonl"
	}
	return p.printItems(f, Document{Body: b})
}
