package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/peerhq/peer/internal/spell"
)

// readFiles reads peer.yaml at path, and then every *.yaml and *.yml in the directory
// conf.d beside it, in alphabetical order. It skips names that begin with a dot: editors
// and other programs use them while they write a file. A later value replaces an earlier
// one, maps are merged, and lists are appended.
//
// It is strict: every unknown key and every value of the wrong type is a Mistake with
// its place and, if possible, a suggestion.
func (l *loader) readFiles(path string, optional bool) {
	_, err := os.Stat(path)
	if absent := optional && errors.Is(err, fs.ErrNotExist); !absent && !l.readFile(path) {
		return
	}
	more, err := confD(filepath.Join(filepath.Dir(path), "conf.d"))
	l.add(err)
	for _, file := range more {
		l.readFile(file)
	}
}

func (l *loader) readFile(path string) bool {
	data, err := readAgain(path)
	if err != nil {
		l.add(unreadable(err))
		return false
	}
	l.decode(path, data)
	l.add(l.exposed(path))
	return true
}

// unreadable adds a fix to the error of reading a file.
func unreadable(err error) error {
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("read configuration: %w: let this user read it, or run as the agent's user", err)
	}
	var missing *fs.PathError
	if errors.As(err, &missing) && errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("read configuration: %w: create one with `peer config init %s`", err, missing.Path)
	}
	return fmt.Errorf("read configuration: %w", err)
}

// confD lists the files of conf.d, which may be missing.
func confD(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir) // sorted
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, unreadable(err)
	}
	var out []string
	var errs []error
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); ext != ".yaml" && ext != ".yml" || e.IsDir() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		file := filepath.Join(dir, e.Name())
		if fi, err := os.Stat(file); err == nil && !fi.Mode().IsRegular() {
			errs = append(errs, irregular(file))
			continue
		}
		out = append(out, file)
	}
	return out, errors.Join(errs...)
}

// exposed returns a Mistake for each secret in a file that is not private.
func (l *loader) exposed(file string) error {
	fi, err := os.Stat(file)
	if err != nil || private(fi) {
		return err
	}
	var errs []error
	for _, s := range Settings {
		at := l.origins[s.Path]
		if s.Redact == nil || at.Name != file {
			continue
		}
		if _, secret := s.Redact(l.value(s.Path).String()); secret {
			errs = append(errs, &Mistake{Path: s.Path, At: at, Err: fmt.Errorf(
				"it has a password, and others may read this file (mode %04o): chmod 600 %s, or put the password into a separate file", fi.Mode().Perm(), file)})
		}
	}
	return errors.Join(errs...)
}

// decode adds the settings in data.
func (l *loader) decode(file string, data []byte) {
	d := decoder{loader: l, file: file}
	// Some editors begin a file with a byte order mark, and PowerShell writes UTF-16.
	data, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		l.add(fmt.Errorf("%s: %w", file, err))
		return
	}
	tree, err := parser.Parse(withoutEmptyDocuments(lexer.Tokenize(string(data))), 0)
	if err != nil {
		l.add(d.syntax(err))
		return
	}
	documents := 0
	for _, doc := range tree.Docs {
		if doc.Body == nil || doc.Body.Type() == ast.CommentType {
			continue
		}
		if documents++; documents > 1 {
			d.fail(doc.Body, "", "a second document; a file may have only one")
			break
		}
		d.value(doc.Body, "", l.into)
	}
}

// withoutEmptyDocuments removes comments, and each `---` that follows another one. The parser
// would silently drop the rest of the file there.
func withoutEmptyDocuments(tokens token.Tokens) token.Tokens {
	tokens = slices.DeleteFunc(tokens, func(t *token.Token) bool { return t.Type == token.CommentType })
	return slices.CompactFunc(tokens, func(a, b *token.Token) bool {
		return a.Type == token.DocumentHeaderType && b.Type == token.DocumentHeaderType
	})
}

// decoder fills a struct from the syntax tree of a file. The YAML library's own decoder
// stops at the first mistake; this one reports all of them.
type decoder struct {
	*loader
	file string
}

// fail adds a Mistake at n about the setting at path, which may be empty.
func (d *decoder) fail(n ast.Node, path, format string, a ...any) {
	d.add(&Mistake{Path: path, At: d.at(n), Err: fmt.Errorf(format, a...)})
}

// at returns the position of n; that of a mapping is its first key.
func (d *decoder) at(n ast.Node) Origin {
	o := Origin{Name: d.file}
	if m, ok := n.(ast.MapNode); ok {
		if it := m.MapRange(); it.Next() {
			n = it.Key()
		}
	}
	if t := n.GetToken(); t != nil && t.Position != nil {
		o.Line, o.Column = t.Position.Line, t.Position.Column
	}
	return o
}

func (d *decoder) syntax(err error) error {
	var ye yaml.Error
	if errors.As(err, &ye) && ye.GetToken() != nil && ye.GetToken().Position != nil {
		pos, text := ye.GetToken().Position, ye.GetMessage()
		if strings.Contains(text, "'\t'") {
			text = "a tab, which YAML does not allow here: indent with spaces"
		}
		return fmt.Errorf("%s:%d:%d: %s", d.file, pos.Line, pos.Column, text)
	}
	text, _, _ := strings.Cut(err.Error(), "\n")
	return fmt.Errorf("%s: %s", d.file, text)
}

// value decodes n, the value at path, into v.
func (d *decoder) value(n ast.Node, path string, v reflect.Value) {
	switch m := n.(type) {
	case *ast.AnchorNode:
		d.value(m.Value, path, v)
		return
	case *ast.TagNode:
		d.value(m.Value, path, v)
		return
	case *ast.AliasNode:
		d.fail(n, path, "an alias; write the value out")
		return
	case *ast.NullNode, nil:
		return // a key without a value sets nothing
	}
	d.origins[path] = d.at(n)
	switch {
	case v.Kind() == reflect.Pointer: // distinguishes a missing value from zero
		v.Set(reflect.New(v.Type().Elem()))
		d.value(n, path, v.Elem())
	case v.Kind() == reflect.Struct:
		before := len(d.errs)
		d.fields(n, path, v)
		// An empty top-level group has the defaults. But a service with an empty check would
		// always be healthy.
		if strings.Contains(path, "].") && v.IsZero() && len(d.errs) == before {
			d.fail(n, path, "it sets nothing; set a value, or leave it out")
		}
	case v.Kind() == reflect.Map:
		d.entries(n, path, v)
	case v.Kind() == reflect.Slice:
		d.items(n, path, v)
	default:
		d.scalar(n, path, v)
	}
}

// fields decodes a mapping into a struct.
func (d *decoder) fields(n ast.Node, path string, v reflect.Value) {
	m, ok := n.(ast.MapNode)
	if !ok {
		d.fail(n, path, "want a mapping of settings, not %s", kindOf(n))
		return
	}
	known := make(map[string]int)
	var names []string
	for i := range v.NumField() {
		if name := fieldName(v.Type().Field(i)); name != "" {
			known[name] = i
			names = append(names, name)
		}
	}
	for it := m.MapRange(); it.Next(); {
		name := keyOf(it.Key())
		i, ok := known[name]
		if !ok {
			d.unknown(it.Key(), path, name, names)
			continue
		}
		d.value(it.Value(), join(path, name), v.Field(i))
	}
}

// unknown adds a Mistake for the key name, which the group at path does not have. names
// are the keys that it has.
func (d *decoder) unknown(n ast.Node, path, name string, names []string) {
	text, meant := fmt.Sprintf("unknown key %q", join(path, name)), ""
	if near := spell.Nearest(name, names); near != "" {
		meant = join(path, near)
	} else {
		meant = elsewhere(path, name)
	}
	if meant != "" {
		text += fmt.Sprintf("; did you mean %q?", meant)
	}
	d.add(&Mistake{At: d.at(n), Meant: cmp.Or(meant, join(path, name)), Err: errors.New(text)})
}

// elsewhere suggests a setting for an unknown key: cert_file or tls_cert_file in http is
// http.tls.cert_file. It returns "" unless exactly one setting fits.
func elsewhere(path, name string) string {
	if strings.Contains(path, "[") {
		return "" // an entry of a list, such as services: the table does not have its keys
	}
	for _, group := range []string{path, ""} {
		var found []string
		for _, s := range Settings {
			rest, ok := strings.CutPrefix(s.Path, group)
			rest = strings.TrimPrefix(rest, ".")
			if ok && (strings.HasSuffix(rest, "."+name) || strings.ReplaceAll(rest, ".", "_") == name) {
				found = append(found, s.Path)
			}
		}
		if len(found) == 1 {
			return found[0]
		}
	}
	return ""
}

// entries decodes a mapping into a map and keeps the map's other entries.
func (d *decoder) entries(n ast.Node, path string, v reflect.Value) {
	m, ok := n.(ast.MapNode)
	if !ok {
		d.fail(n, path, "want a mapping, not %s", kindOf(n))
		return
	}
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	for it := m.MapRange(); it.Next(); {
		name := keyOf(it.Key())
		e := reflect.New(v.Type().Elem()).Elem()
		d.value(it.Value(), join(path, name), e)
		v.SetMapIndex(reflect.ValueOf(name), e)
	}
}

// items appends the values of a sequence to a slice. A scalar counts as a list of one.
func (d *decoder) items(n ast.Node, path string, v reflect.Value) {
	s, ok := n.(*ast.SequenceNode)
	values := []ast.Node{n}
	if ok {
		values = s.Values
	} else if _, scalar := n.(ast.ScalarNode); !scalar || v.Type().Elem().Kind() == reflect.Struct {
		d.fail(n, path, "want a list, not %s", kindOf(n))
		return
	}
	for _, item := range values {
		e := reflect.New(v.Type().Elem()).Elem()
		d.value(item, fmt.Sprintf("%s[%d]", path, v.Len()), e)
		v.Set(reflect.Append(v, e))
	}
}

func (d *decoder) scalar(n ast.Node, path string, v reflect.Value) {
	text, ok := textOf(n)
	if !ok {
		d.fail(n, path, "want one value, not %s", kindOf(n))
		return
	}
	if strings.ContainsRune(text, utf8.RuneError) { // the parser has replaced what is not UTF-8
		d.fail(n, path, "%s has a character that is not UTF-8: save the file as UTF-8", quote(text))
		return
	}
	if err := parse(v, text); err != nil {
		d.fail(n, path, "%w", err)
	}
}

// textOf returns a scalar as it is written in the file, so that a tag 007 stays 007.
func textOf(n ast.Node) (string, bool) {
	switch n := n.(type) {
	case *ast.StringNode:
		return n.Value, true
	case *ast.LiteralNode:
		return n.Value.Value, true
	case *ast.BoolNode, *ast.IntegerNode, *ast.FloatNode, *ast.InfinityNode, *ast.NanNode:
		return n.GetToken().Value, true
	}
	return "", false
}

func keyOf(n ast.MapKeyNode) string {
	if s, ok := textOf(n); ok {
		return s
	}
	return n.String()
}

func kindOf(n ast.Node) string {
	switch n.(type) {
	case ast.MapNode:
		return "a mapping"
	case *ast.SequenceNode:
		return "a list"
	}
	if s, ok := textOf(n); ok {
		return quote(s)
	}
	return "something else"
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
