package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// node is a YAML value whose aliases and merge keys are resolved. Aliases share their nodes.
type node struct {
	kind      nodeKind
	at        Origin  // position in the file; for a mapping, that of its first key
	tag       string  // the YAML tag, such as !!str
	text      string  // a scalar as it is written, so that 007 stays 007
	keys      []*node // the keys of a mapping
	values    []*node // the values of a mapping, or the items of a list
	secret    bool    // the text may be a secret, so errors must not quote it
	consulKey string  // "service" if this node is the value of Consul's top-level key of that name

	// These measure the node with its aliases expanded, to stop a small file from growing huge.
	size  int // in bytes
	depth int // in levels of nesting
}

type nodeKind int

const (
	null nodeKind = iota
	scalar
	list
	mapping
)

// String describes n for an error.
func (n *node) String() string {
	if n.secret && n.kind == scalar {
		return "the string " + RedactedText
	}
	return [...]string{null: "nothing", scalar: quote(n.text), list: "a list", mapping: "a mapping"}[n.kind]
}

func (n *node) hasKey(name string) bool {
	return slices.ContainsFunc(n.keys, func(k *node) bool { return k.text == name })
}

// parseYAML returns the document in data, which is nil if there is none.
func parseYAML(file string, data []byte) (*node, error) {
	text := string(data)
	tokens, err := tokenize(file, text)
	if err != nil {
		return nil, err
	}
	// The parser would silently drop the rest of the file at a --- that follows another one.
	tree, err := parser.Parse(slices.CompactFunc(tokens, func(a, b *token.Token) bool {
		return a.Type == token.DocumentHeaderType && b.Type == token.DocumentHeaderType
	}), 0)
	if err != nil {
		return nil, syntaxError(file, text, err)
	}
	r := resolver{file: file, anchors: map[string]*node{}, size: len(text)}
	var root *node
	for _, doc := range tree.Docs {
		if doc.Body == nil || doc.Body.Type() == ast.DirectiveType {
			continue
		}
		n := r.resolve(doc.Body)
		if root != nil {
			r.fail(n.at, errors.New("a second document; a file may have only one"))
			break
		}
		root = n
	}
	switch {
	case root != nil && root.depth > maxDepth:
		return nil, fmt.Errorf("%s: with its aliases expanded, %w", file, errTooDeep)
	case r.size > maxFileSize:
		return nil, fmt.Errorf("%s: with its aliases expanded, %w", file, errTooLarge)
	case r.errs != nil:
		return nil, errors.Join(r.errs...)
	}
	return root, nil
}

// syntaxError returns the parser's error err with its position in text, the file's content, and
// a hint. It never quotes the line, which may have a password.
func syntaxError(file, text string, err error) error {
	yamlErr, ok := errors.AsType[yaml.Error](err)
	if !ok {
		first, _, _ := strings.Cut(err.Error(), "\n")
		return fmt.Errorf("%s: %s", file, first)
	}
	at := position(file, yamlErr.GetToken())
	message := yamlErr.GetMessage()
	line := ""
	if lines := strings.Split(text, "\n"); at.Line > 0 && at.Line <= len(lines) {
		line = lines[at.Line-1]
	}
	switch {
	case strings.Contains(message, "'\t'"):
		message = "a tab, which YAML does not allow here: indent with spaces"
	case strings.Contains(line, "\u00a0"):
		message += "; the line has a no-break space: type a plain one"
	case strings.Contains(line, "${"), strings.Contains(line, "{{"):
		message += "; peer expands no variables or templates: write the value itself"
	}
	return fmt.Errorf("%s: %s", at, message)
}

func position(file string, t *token.Token) Origin {
	if t == nil || t.Position == nil {
		return Origin{Name: file}
	}
	return Origin{file, t.Position.Line, t.Position.Column}
}

// resolver converts the parser's syntax tree to nodes.
type resolver struct {
	file    string
	anchors map[string]*node // added only when fully resolved, so an alias cannot form a cycle
	size    int              // the size of the file in bytes, with the aliases so far expanded
	errs    []error
}

func (r *resolver) fail(at Origin, err error) { r.errs = append(r.errs, &Mistake{At: at, Err: err}) }

// resolve converts one syntax node and its children.
func (r *resolver) resolve(src ast.Node) *node {
	if src == nil {
		return &node{at: Origin{Name: r.file}}
	}
	n := &node{at: position(r.file, src.GetToken())}
	switch src := src.(type) {
	case *ast.AnchorNode:
		n = r.resolve(src.Value)
		r.anchors[src.Name.GetToken().Value] = n
		return n
	case *ast.AliasNode:
		name := src.Value.GetToken().Value
		target := r.anchors[name]
		switch {
		case target == nil:
			r.fail(n.at, fmt.Errorf("the alias %s has no anchor before it in this file: define the anchor, or put a value that begins with * in quotes",
				quote("*"+name)))
		case r.size <= maxFileSize:
			r.size += target.size
			return target
		}
	case *ast.TagNode:
		*n = *r.resolve(src.Value)
		n.tag = src.Start.Value
		return n
	case *ast.MappingKeyNode:
		return r.resolve(src.Value)
	case *ast.NullNode:
		n.text = "null" // used if the null is a key
	case *ast.LiteralNode:
		n.kind = scalar
		n.text = src.Value.Value
	case *ast.SequenceNode:
		n.kind = list
		for _, v := range src.Values {
			n.values = append(n.values, r.resolve(v))
		}
	case ast.MapNode:
		r.resolveMapping(n, src)
	default:
		n.kind = scalar
		n.text = src.GetToken().Value
	}
	n.size = len(n.text) + len(", ")
	for _, child := range slices.Concat(n.keys, n.values) {
		n.size += child.size
		n.depth = max(n.depth, child.depth+1)
	}
	return n
}

// resolveMapping fills n from a YAML mapping. Its own keys take precedence over merged ones (<<),
// and earlier merged keys over later ones.
func (r *resolver) resolveMapping(n *node, src ast.MapNode) {
	n.kind = mapping
	var merged []*node
	seenKeys := map[string]bool{}
	add := func(key, value *node) {
		seenKeys[key.text] = true
		n.keys = append(n.keys, key)
		n.values = append(n.values, value)
	}
	for it := src.MapRange(); it.Next(); {
		key := r.resolve(it.Key())
		value := r.resolve(it.Value())
		if len(n.keys)+len(merged) == 0 {
			n.at = key.at
		}
		switch {
		case !it.Key().IsMergeKey():
			add(key, value)
		case value.kind == list:
			merged = append(merged, value.values...)
		default:
			merged = append(merged, value)
		}
	}
	for _, m := range merged {
		if m.kind != mapping && m.kind != null {
			r.fail(n.at, fmt.Errorf("<< merges mappings, not %s", m))
		}
		for i, key := range m.keys {
			if !seenKeys[key.text] {
				add(key, m.values[i])
			}
		}
	}
}
