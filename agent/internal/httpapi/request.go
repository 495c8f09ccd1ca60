package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// A request is what a handler gets.
type request struct {
	*http.Request
	query *query
	w     http.ResponseWriter // for headers and streams
}

// A rawResponse is a handler's document that is not sent as JSON with status 200.
type rawResponse struct {
	status      int
	contentType string
	body        []byte
}

const (
	typeJSON = "application/json"
	typeText = "text/plain; charset=utf-8"
)

// emptyResponse is the document of a change that has no result.
var emptyResponse = struct{}{}

// ServeHTTP calls the handler of rt and sends what it returns: the error if there is one,
// else the document. A handler that has written its answer itself returns neither.
func (rt route) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	q := parseQuery(r.URL.RawQuery, rt.params)
	if r.PathValue("name") == slashPlaceholder {
		r.SetPathValue("name", "/")
	}
	var doc any
	err := cmp.Or(checkContentType(r), q.err)
	if err == nil {
		doc, err = rt.handler(&request{r, q, w})
	}
	switch raw, ok := doc.(rawResponse); {
	case err != nil:
		writeProblem(w, err)
	case ok:
		raw.write(w)
	case doc != nil:
		rawResponse{http.StatusOK, typeJSON, encodeJSON(doc)}.write(w)
	}
}

func (re rawResponse) write(w http.ResponseWriter) {
	if re.status == http.StatusServiceUnavailable || re.status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", re.contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(re.body)))
	w.WriteHeader(re.status)
	_, _ = w.Write(re.body) // the client may be gone
}

// encodeJSON returns doc as one line: newlines in strings are escaped.
func encodeJSON(doc any) []byte {
	var b bytes.Buffer
	if err := json.NewEncoder(&b).Encode(doc); err != nil {
		panic(fmt.Errorf("encode answer: %w", err)) // wire types always encode
	}
	return b.Bytes()
}

// checkContentType requires the content type JSON for writes over TCP: no HTML form can
// send it. A bare DELETE needs none: no form can send that either, and OpenAPI cannot tell
// a generated client to give it a type.
func checkContentType(r *http.Request) error {
	if httpserver.Safe(r.Method) || httpserver.ConnOf(r.Context()).Local() {
		return nil
	}
	if r.Method == http.MethodDelete && r.ContentLength == 0 && r.Header.Get("Content-Type") == "" {
		return nil
	}
	mt, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err == nil && mt == "application/json" && (params["charset"] == "" || strings.EqualFold(params["charset"], "utf-8")) {
		return nil
	}
	return api.KindNotJSON.Problem(
		fmt.Sprintf("a %s request must have the content type application/json, this one has %q", r.Method, r.Header.Get("Content-Type")),
		"send the header Content-Type: application/json, also with an empty body")
}

// name returns the segment {name} of the path.
func (r *request) name() string { return r.PathValue("name") }

// conn returns the client's connection.
func (r *request) conn() *httpserver.Conn { return httpserver.ConnOf(r.Context()) }

// extendDeadline gives the answer its whole time again, after a wait.
func (r *request) extendDeadline() {
	// Every connection here supports deadlines, so there is no error.
	_ = http.NewResponseController(r.w).SetWriteDeadline(time.Now().Add(httpserver.WriteTimeout))
}

// requireNoBody returns an error unless the body is empty or {}.
func (r *request) requireNoBody() error { return r.decodeBody(&struct{}{}) }

// decodeBody decodes the body, one JSON value without unknown fields, into v. An empty
// body leaves v unchanged.
func (r *request) decodeBody(v any) error {
	raw, _ := io.ReadAll(r.Body) // the server has it in memory
	if len(bytes.TrimSpace(raw)) == 0 {
		return nil
	}
	if !utf8.Valid(raw) { // the decoder would silently replace invalid bytes
		return badRequest("send UTF-8", "the body is not UTF-8")
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return badRequest("see /openapi.json for the shape", "the body does not parse: %s", describeJSONError(err))
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return badRequest("send one JSON value", "the body has more than one JSON value")
	}
	return nil
}

// prefers reports whether the Accept header ranks one of the media types above the default
// type. A weight of 0 refuses a type. Otherwise one that is named ranks above one that a
// wildcard allows, then the higher weight, then the earlier one.
func (r *request) prefers(types []string, defaultType string) bool {
	r.w.Header().Set("Vary", "Accept")
	ranges := strings.Split(strings.Join(r.Header.Values("Accept"), ","), ",")
	rank := func(typ string) []float64 {
		kind, _, _ := strings.Cut(typ, "/")
		for i, name := range []string{typ, kind + "/*", "*/*"} {
			for j, text := range ranges {
				if mt, params, _ := mime.ParseMediaType(text); mt == name {
					if weight, _ := strconv.ParseFloat(cmp.Or(params["q"], "1"), 64); weight > 0 {
						return []float64{-float64(i), weight, -float64(j)}
					}
					return nil
				}
			}
		}
		return nil
	}
	return slices.ContainsFunc(types, func(typ string) bool { return slices.Compare(rank(typ), rank(defaultType)) > 0 })
}
