// Package web renders an agent's status page.
//
// It computes one View from the types of package api. A template renders it as HTML,
// which is complete without scripts. The page's script then refreshes the page from the
// same View as JSON. All wording, units and order are decided in Go; the script only
// copies text.
//
// The page is either the overview or a detail page about one member, service, election or lock,
// or about all outages; see Query. Long lists are truncated, so the filter is applied here, not in the browser.
//
// Names, tags, versions and errors of other members are untrusted input: the template escapes
// them, the script assigns them as text only, and the content security policy that httpserver
// sends blocks injected scripts.
//
// The files are embedded as they are: there is no build step.
package web

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// AssetPrefix is the path of the page's assets.
const AssetPrefix = "/static/"

//go:embed page.html assets
var files embed.FS

// Asset is one embedded file. Its name contains a hash of its content, so that clients may
// cache it for ever.
type Asset struct {
	Type string
	Body []byte
}

// Pages holds the parsed page template and its assets. It is immutable.
type Pages struct {
	page   *template.Template
	assets map[string]Asset // keyed by file name including the content hash
}

var assetTypes = map[string]string{
	".css": "text/css; charset=utf-8",
	".js":  "text/javascript; charset=utf-8",
	".svg": "image/svg+xml",
}

// New parses the embedded files.
func New() (*Pages, error) {
	p := &Pages{assets: map[string]Asset{}}
	hashed := map[string]string{}
	names, err := fs.Glob(files, "assets/*")
	if err != nil {
		return nil, fmt.Errorf("list page assets: %w", err)
	}
	for _, name := range names {
		body, err := files.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("read page asset: %w", err)
		}
		sum := sha256.Sum256(body)
		base := path.Base(name)
		ext := path.Ext(name)
		full := strings.TrimSuffix(base, ext) + "." + hex.EncodeToString(sum[:6]) + ext
		p.assets[full] = Asset{Type: assetTypes[ext], Body: body}
		hashed[base] = relative(AssetPrefix + full)
	}
	p.page, err = template.New("page.html").
		Funcs(template.FuncMap{"relative": relative, "asset": func(name string) (string, error) {
			if u, ok := hashed[name]; ok {
				return u, nil
			}
			return "", fmt.Errorf("no page asset %q", name)
		}}).
		ParseFS(files, "page.html")
	if err != nil {
		return nil, fmt.Errorf("parse page: %w", err)
	}
	return p, nil
}

// relative turns a path on the agent into a URL relative to the page, which is always at the agent's
// root. The page thus also works under a proxy's path, such as /ops/peer/. page.js does the same.
func relative(link string) string {
	if link == "" {
		return ""
	}
	return "." + link
}

// Render writes v as HTML.
func (p *Pages) Render(w io.Writer, v View) error {
	if err := p.page.Execute(w, v); err != nil {
		return fmt.Errorf("render page: %w", err)
	}
	return nil
}

// RenderRefusal writes a page that says what is wrong with a link.
func (p *Pages) RenderRefusal(w io.Writer, problem *api.Problem) error {
	if err := p.page.ExecuteTemplate(w, "refusal", problem); err != nil {
		return fmt.Errorf("render page: %w", err)
	}
	return nil
}

// Asset returns the file called name, which includes the hash, or false if there is none.
func (p *Pages) Asset(name string) (Asset, bool) {
	a, ok := p.assets[name]
	return a, ok
}
