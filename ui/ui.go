package ui

import (
	"bytes"
	"compress/gzip"
	"embed"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"time"
)

//go:embed all:dist
var dist embed.FS

//go:embed missing.html
var fallbackHTML string

// Bundle returns the embedded UI files: index.html, and compressed assets with content hashes in their names. It is
// empty in a build without a UI.
func Bundle() fs.FS {
	sub, err := fs.Sub(dist, "dist")
	if err != nil {
		panic(err) // cannot happen: the path is valid
	}
	return sub
}

const (
	// pagePolicy is the Content Security Policy of the UI. It allows requests only to the serving agent, and forbids
	// framing.
	pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
		"frame-src 'self'; base-uri 'self'; form-action 'none'; frame-ancestors 'none'; " +
		"require-trusted-types-for 'script'"
	// terminalPolicy applies to the terminal, which needs inline styles. The terminal is therefore a separate document,
	// which only the UI may frame.
	terminalPolicy = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; connect-src 'self'; " +
		"base-uri 'self'; form-action 'none'; frame-ancestors 'self'; require-trusted-types-for 'script'"
	// fallbackPolicy applies to the page of a build without a UI. It allows no scripts.
	fallbackPolicy = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; " +
		"frame-ancestors 'none'"
	// basePath is the root of the UI. The browser routes all paths below it.
	basePath = "/ui/"
	// terminalPath is the path of the terminal document, relative to basePath.
	terminalPath = "terminal"
	// basePlaceholder is replaced with the relative path from the requested URL to basePath, so that the UI works
	// behind any proxy prefix.
	basePlaceholder = "{{base}}"
)

// Handler serves the UI at /ui/ and redirects /ui and / to it. The health function returns a one-sentence cluster
// status for the fallback page of a build without a UI.
func Handler(files fs.FS, health func() string) http.Handler {
	s := site{files: files, health: health, fallback: template.Must(template.New("missing").Parse(fallbackHTML))}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", pagePolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		rel, ok := strings.CutPrefix(r.URL.Path, basePath)
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			h.Set("Allow", "GET, HEAD")
			http.Error(w, "method not allowed: the UI supports only GET and HEAD", http.StatusMethodNotAllowed)
		case !ok: // redirect relatively, because a proxy may have stripped a prefix
			h.Set("Location", "ui/")
			w.WriteHeader(http.StatusTemporaryRedirect)
		case strings.HasPrefix(rel, "assets/"):
			s.serveAsset(w, r, rel)
		case rel == terminalPath:
			h.Set("Content-Security-Policy", terminalPolicy)
			s.servePage(w, r, "terminal.html")
		default:
			s.servePage(w, r, "index.html")
		}
	})
}

type site struct {
	files    fs.FS
	health   func() string
	fallback *template.Template
}

// servePage serves an HTML document. It is never cached, because the names of its scripts change with every version.
func (s *site) servePage(w http.ResponseWriter, r *http.Request, name string) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	page, err := fs.ReadFile(s.files, name)
	if err != nil {
		h.Set("Content-Security-Policy", fallbackPolicy)
		_ = s.fallback.Execute(w, s.health()) // the client may have disconnected
		return
	}
	depth := strings.Count(r.URL.EscapedPath(), "/") - strings.Count(basePath, "/")
	base := "./" + strings.Repeat("../", depth)
	_, _ = w.Write(bytes.ReplaceAll(page, []byte(basePlaceholder), []byte(base)))
}

// serveAsset serves a bundled file. Assets are stored compressed, because nearly every browser accepts gzip.
func (s *site) serveAsset(w http.ResponseWriter, r *http.Request, name string) {
	data, err := fs.ReadFile(s.files, path.Clean(name)+".gz")
	if err != nil {
		w.Header().Set("Cache-Control", "no-store")
		http.Error(w, fmt.Sprintf("%s not found in this version of the UI; reload the page", name), http.StatusNotFound)
		return
	}
	h := w.Header()
	h.Set("Content-Type", mime.TypeByExtension(path.Ext(name)))
	h.Set("Cache-Control", "public, max-age=31536000, immutable")
	h.Set("Vary", "Accept-Encoding")
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
	} else if data, err = gunzip(data); err != nil {
		http.Error(w, fmt.Sprintf("read %s: %s", name, err), http.StatusInternalServerError)
		return
	}
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
}

func gunzip(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}
