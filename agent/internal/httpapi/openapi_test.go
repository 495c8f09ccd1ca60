package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// openapi.json is generated from the routes, the operations table, and the types of the bodies
// with their comments:
//
//	go test ./agent/internal/httpapi -run OpenAPI -update
var update = flag.Bool("update", false, "write openapi.json anew")

func TestOpenAPIDocumentIsUpToDate(t *testing.T) {
	got := document(t)
	if *update {
		if err := os.WriteFile("openapi.json", got, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if !bytes.Equal(got, openAPI) {
		t.Error("openapi.json is out of date: run go test ./agent/internal/httpapi -run OpenAPI -update")
	}
}

// Package api has a constant for every selector policy and for the owner policy.
func TestEveryPolicyHasAnAPIConstant(t *testing.T) {
	g := generator{t: t, comments: map[string]string{}, words: map[string][]enumValue{}}
	g.parseComments("../../api", "../../../internal/app/jobs/jobapi")
	want := append(policies(), string(api.PolicyOwner))
	slices.Sort(want)
	if got := g.enumValues("Policy", ""); !slices.Equal(got, want) {
		t.Errorf("api.Policy constants = %v, want %v", got, want)
	}
}

// Every problem kind has an HTTP status, and the kind's comment starts with that status.
func TestProblemKindCommentsMatchHTTPStatus(t *testing.T) {
	g := generator{t: t, comments: map[string]string{}, words: map[string][]enumValue{}}
	g.parseComments("../../api", "../../../internal/app/jobs/jobapi")
	if len(g.words["Kind"]) < 30 {
		t.Fatalf("api.Kind constants found in the source = %v, want at least 30", g.words["Kind"])
	}
	for _, w := range g.words["Kind"] {
		if got := strconv.Itoa(api.Kind(w.value).Problem("", "").Status); !strings.HasPrefix(w.comment, got) {
			t.Errorf("error kind %s has HTTP status %s and the doc comment %q, want the comment to start with the status", w.value, got, w.comment)
		}
	}
}

// A schema is the subset of OpenAPI 3.0's JSON Schema that is used here. Client generators read
// 3.0, not 3.1.
type schema struct {
	Ref         string             `json:"$ref,omitempty"`
	Type        string             `json:"type,omitempty"`
	Format      string             `json:"format,omitempty"`
	Description string             `json:"description,omitempty"`
	Nullable    bool               `json:"nullable,omitempty"`
	AllOf       []schema           `json:"allOf,omitempty"`
	Enum        []string           `json:"enum,omitempty"`
	Words       []string           `json:"x-extensible-enum,omitempty"` // the currently known values
	Minimum     *int               `json:"minimum,omitempty"`
	Maximum     *int               `json:"maximum,omitempty"`
	Example     string             `json:"example,omitempty"`
	Items       *schema            `json:"items,omitempty"`
	Properties  map[string]*schema `json:"properties,omitempty"`
	Required    []string           `json:"required,omitempty"`
	Additional  *schema            `json:"additionalProperties,omitempty"`
}

type object = map[string]any

// generator collects the schemas of the types that it visits.
type generator struct {
	t        *testing.T
	comments map[string]string      // keyed by type or field, such as "Member.Since"
	words    map[string][]enumValue // the constants of each string enum, such as State
	schemas  map[string]*schema
	types    map[string]reflect.Type
	refs     []*schema       // every reference that schema has returned
	nullable map[string]bool // the targets of the references that may be null
}

// document returns openapi.json.
func document(t *testing.T) []byte {
	t.Helper()
	g := &generator{t: t, comments: map[string]string{}, words: map[string][]enumValue{}, schemas: map[string]*schema{}, types: map[string]reflect.Type{}, nullable: map[string]bool{}}
	g.parseComments(".", "../../api", "../../../internal/app/jobs/jobapi")
	paths := map[string]object{}
	ids := map[string]bool{}
	described := maps.Clone(operations)
	for _, rt := range allRoutes {
		op, ok := operations[rt.pattern]
		if !ok || ids[op.id] {
			t.Fatalf("%s: missing from operations_test.go, or its ID %q is a duplicate", rt.pattern, op.id)
		}
		ids[op.id] = true
		delete(described, rt.pattern)
		method, path, _ := strings.Cut(strings.NewReplacer("{$}", "", "...}", "}").Replace(rt.pattern), " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = g.operation(rt, op, path)
	}
	for pattern := range described {
		t.Errorf("operations_test.go describes %s, which is no route", pattern)
	}
	g.moveTypesToReferences()
	doc := object{
		"openapi": "3.0.3",
		"info": object{
			"title": "peer agent", "version": "1", "license": object{"name": "Apache-2.0"},
			"description": "The HTTP API of a peer agent. Times are RFC 3339 in UTC, fields ending in _ms are milliseconds, and arrays are never null. " +
				"Unknown query parameters and fields are rejected. Errors are application/problem+json and include a suggested fix. " +
				"Later versions may add fields and enumerated values. " +
				"Over TCP, every write except a DELETE without a body needs Content-Type: application/json. If http.token_file is set, every TCP request except the probes needs the token. " +
				"The unix socket needs neither. x-access says who may call an operation: probe is open to everyone, read and use to " +
				"all users on the host, and operate to its operators.",
		},
		"servers":  []object{{"url": "http://" + api.DefaultAddr}},
		"security": []object{{}, {"token": []string{}}},
		"paths":    paths,
		"components": object{
			"headers":         headers,
			"schemas":         g.schemas,
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}},
		},
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", " ")
	if err := e.Encode(doc); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

var pathParam = regexp.MustCompile(`\{([a-z]+)\}`)

func (g *generator) operation(rt route, op operation, at string) object {
	params := []object{}
	for _, m := range pathParam.FindAllStringSubmatch(at, -1) {
		params = append(params, object{"name": m[1], "in": "path", "required": true, "schema": schema{Type: "string"}})
	}
	for _, name := range rt.params {
		s, ok := parameters[op.id+"."+name]
		if !ok {
			s, ok = parameters[name]
		}
		if !ok {
			g.t.Errorf("%s: operations_test.go does not describe the parameter %q", rt.pattern, name)
		}
		text := s.Description
		s.Description = ""
		params = append(params, object{"name": name, "in": "query", "description": text, "schema": s})
	}
	out := object{
		"operationId": op.id, "summary": op.summary, "parameters": params, "responses": g.responses(rt, op),
		"x-access": rt.level.String(),
	}
	if op.more != "" {
		out["description"] = op.more
	}
	// Writes over TCP require a Content-Type header, and generated clients send that header only if
	// the request has a body.
	required := !strings.HasPrefix(rt.pattern, "GET ") && !strings.HasPrefix(rt.pattern, "DELETE ")
	if required && op.body == nil {
		op.body = struct{}{}
	}
	if op.body != nil {
		out["requestBody"] = object{"required": required, "content": object{typeJSON: object{"schema": g.schema(reflect.TypeOf(op.body), "")}}}
	}
	return out
}

func (g *generator) responses(rt route, op operation) object {
	content := object{}
	types := op.types
	if types == nil {
		types = []string{typeJSON}
	}
	for _, typ := range types {
		switch {
		case typ == typePlain, typ == typeYAML:
			content[typ] = object{"schema": schema{Type: "string"}}
		case typ == typeJSON && op.answer == nil:
			content[typ] = object{"schema": schema{}}
		case typ == typeJSON:
			content[typ] = object{"schema": g.schema(reflect.TypeOf(op.answer), "")}
		case op.answer == nil:
			content[typ] = object{"schema": schema{Type: "string", Format: "binary"}}
		case typ == typeSSE:
			content[typ] = object{"schema": g.schema(reflect.TypeOf(op.answer), "")} // the schema of each event's data
		default:
			ref := g.schema(reflect.TypeOf(op.answer), "").Ref
			content[typ] = object{
				"schema":              schema{Type: "string", Format: "binary", Description: "One " + path.Base(ref) + " a line, until the stream ends."},
				"x-ogen-raw-response": true, // otherwise the ogen client buffers the whole stream
			}
		}
	}
	out := object{}
	status := op.status
	if status == nil {
		status = []int{200}
	}
	// add adds a response, with the headers that its status and the route imply.
	add := func(status int, text string, content object) {
		response := object{"description": text, "content": content}
		names := []string{}
		if slices.Contains(rt.params, "index") && (status == http.StatusOK || status == http.StatusNotFound) {
			names = append(names, "X-Peer-Index")
		}
		if status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests {
			names = append(names, "Retry-After")
		}
		if len(names) > 0 {
			response["headers"] = headerRefs(names...)
		}
		out[strconv.Itoa(status)] = response
	}
	for _, code := range status {
		add(code, op.summary+".", content)
	}
	problem := func(v any) object {
		return object{"application/problem+json": object{"schema": g.schema(reflect.TypeOf(v), "")}}
	}
	fails := map[int][]string{}
	for _, kind := range op.fails {
		code := kind.Problem("", "").Status
		fails[code] = append(fails[code], string(kind))
	}
	for code, kinds := range fails {
		add(code, "Error types: "+strings.Join(kinds, ", ")+".", problem(cmp.Or(op.problem, any(api.Problem{}))))
	}
	out["default"] = object{
		"description": "An error (RFC 9457) with a suggested fix.", "content": problem(api.Problem{}),
		"headers": headerRefs("Retry-After", "WWW-Authenticate", api.SocketHeader),
	}
	return out
}

// headers describes the response headers that a client acts on.
var headers = map[string]object{
	"X-Peer-Index":     {"description": "Pass this value as the index parameter to wait for the next change.", "schema": schema{Type: "integer", Format: "int64", Minimum: new(0)}},
	"Retry-After":      {"description": "Sent with 429 and 503: the number of seconds to wait before retrying.", "schema": schema{Type: "integer"}},
	"WWW-Authenticate": {"description": "With 401: how to send the token.", "schema": schema{Type: "string"}},
	api.SocketHeader:   {"description": "Sent over TCP: the path of the agent's unix socket, on which the agent can identify the calling user.", "schema": schema{Type: "string"}},
}

func headerRefs(names ...string) object {
	out := object{}
	for _, name := range names {
		out[name] = object{"$ref": "#/components/headers/" + name}
	}
	return out
}

// schema returns the schema of typ. For a named type it is a reference.
func (g *generator) schema(typ reflect.Type, text string) *schema {
	switch typ {
	case reflect.TypeFor[time.Time]():
		return &schema{Type: "string", Format: "date-time", Description: text}
	case reflect.TypeFor[struct{}]():
		return &schema{Type: "object", Description: text}
	}
	switch typ.Kind() {
	case reflect.Pointer:
		s := g.schema(typ.Elem(), text)
		if s.Ref != "" {
			g.nullable[s.Ref] = true
			s = &schema{Type: "object", AllOf: []schema{{Ref: s.Ref}}, Description: text}
		}
		s.Nullable = true
		return s
	case reflect.Struct:
		if typ.Name() == "" {
			return g.structSchema(typ, "")
		}
		name := strings.ToUpper(typ.Name()[:1]) + typ.Name()[1:]
		if old := g.types[name]; old != nil && old != typ {
			g.t.Errorf("two types are called %s: %v and %v", name, old, typ)
		}
		if g.types[name] == nil {
			g.types[name] = typ
			s := g.structSchema(typ, typ.Name())
			s.Description = openAPIText(g.comments[typ.Name()], typ.Name(), typ)
			g.schemas[name] = s
		}
		ref := &schema{Ref: "#/components/schemas/" + name}
		g.refs = append(g.refs, ref)
		return ref
	case reflect.Slice:
		return &schema{Type: "array", Items: g.schema(typ.Elem(), ""), Description: text}
	case reflect.Map:
		return &schema{Type: "object", Additional: g.schema(typ.Elem(), ""), Description: text}
	case reflect.String:
		return &schema{Type: "string", Description: text, Words: g.enumValues(typ.Name(), "")}
	case reflect.Bool:
		return &schema{Type: "boolean", Description: text}
	case reflect.Float64:
		return &schema{Type: "number", Format: "double", Description: text}
	case reflect.Int:
		return &schema{Type: "integer", Description: text}
	case reflect.Int64:
		return &schema{Type: "integer", Format: "int64", Description: text}
	case reflect.Uint64:
		return &schema{Type: "integer", Format: "int64", Minimum: new(0), Description: text}
	case reflect.Uint16:
		return &schema{Type: "integer", Minimum: new(0), Maximum: new(65535), Description: text}
	}
	g.t.Fatalf("%v: no schema for this type yet", typ)
	return nil
}

// moveTypesToReferences lets null pass through the schemas that a nullable property refers to, by
// moving their "type": "object" to each place that uses them.
//
// In OpenAPI 3.0, nullable only extends the type beside it, so a referenced schema with a type of
// its own would still reject null. Making that schema nullable, or using anyOf, would change the
// types in generated clients. The references that are never null need the type too: without it,
// validators accept any value that is not an object, and ogen generates raw JSON instead of a struct.
func (g *generator) moveTypesToReferences() {
	for _, s := range g.refs {
		if g.nullable[s.Ref] {
			g.schemas[path.Base(s.Ref)].Type = ""
			*s = schema{Type: "object", AllOf: []schema{{Ref: s.Ref}}}
		}
	}
}

// structSchema returns the properties of typ, those of embedded types included.
func (g *generator) structSchema(typ reflect.Type, name string) *schema {
	s := &schema{Type: "object", Properties: map[string]*schema{}}
	for field := range typ.Fields() {
		if field.Anonymous {
			inner := field.Type
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}
			e := g.structSchema(inner, inner.Name())
			maps.Copy(s.Properties, e.Properties)
			s.Required = append(s.Required, e.Required...)
			continue
		}
		key, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if key == "-" || !field.IsExported() {
			continue
		}
		key = cmp.Or(key, field.Name)
		text := openAPIText(g.comments[name+"."+field.Name], field.Name, typ)
		typ := field.Type
		optional := strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero")
		if optional && typ.Kind() == reflect.Pointer {
			typ = typ.Elem() // a nil pointer is omitted, not encoded as null
		}
		s.Properties[key] = g.schema(typ, text)
		if name == "Problem" && key == "type" {
			s.Properties[key].Words = g.enumValues("Kind", api.ProblemType)
		}
		if !optional {
			s.Required = append(s.Required, key)
		}
	}
	slices.Sort(s.Required)
	return s
}

// An enumValue is one constant of a string enum type.
type enumValue struct{ value, comment string }

// enumValues returns the values of the constants of a type, with a prefix.
func (g *generator) enumValues(typ, prefix string) []string {
	var out []string
	for _, w := range g.words[typ] {
		out = append(out, prefix+w.value)
	}
	slices.Sort(out)
	return out
}

// parseComments parses the Go files in dirs. It collects the comments on structs and their fields,
// and the typed string constants.
func (g *generator) parseComments(dirs ...string) {
	t := g.t
	t.Helper()
	for _, dir := range dirs {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range files {
			f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range f.Decls {
				group, ok := d.(*ast.GenDecl)
				if !ok {
					continue
				}
				for _, spec := range group.Specs {
					switch spec := spec.(type) {
					case *ast.TypeSpec:
						typeComments(g.comments, group, spec)
					case *ast.ValueSpec:
						g.constants(spec)
					}
				}
			}
		}
	}
}

// constants records spec if it declares a string constant of a named type.
func (g *generator) constants(spec *ast.ValueSpec) {
	typ, ok := spec.Type.(*ast.Ident)
	if !ok || len(spec.Values) != 1 {
		return
	}
	if lit, ok := spec.Values[0].(*ast.BasicLit); ok && lit.Kind == token.STRING {
		value, _ := strconv.Unquote(lit.Value)
		g.words[typ.Name] = append(g.words[typ.Name], enumValue{value, asText(spec.Comment)})
	}
}

func typeComments(out map[string]string, g *ast.GenDecl, spec *ast.TypeSpec) {
	st, ok := spec.Type.(*ast.StructType)
	if !ok {
		return
	}
	out[spec.Name.Name] = cmp.Or(asText(spec.Doc), asText(g.Doc))
	for _, field := range st.Fields.List {
		for _, name := range field.Names {
			out[spec.Name.Name+"."+name.Name] = cmp.Or(asText(field.Doc), asText(field.Comment))
		}
	}
}

func asText(c *ast.CommentGroup) string { return strings.Join(strings.Fields(c.Text()), " ") }

// sentence capitalizes a trailing comment and adds a full stop.
func sentence(s string) string {
	if s == "" {
		return ""
	}
	if !strings.HasSuffix(s, ".") {
		s += "."
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
