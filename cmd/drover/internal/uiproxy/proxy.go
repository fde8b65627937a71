package uiproxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/ui"
)

// ErrNoUI is returned by Listen if the files contain no web UI.
var ErrNoUI = errors.New("this drover binary was built without the web UI\n" +
	"  Use a release, or install Node.js and run `make build`")

const (
	// allRegions selects the combined pages and lists.
	allRegions = "*"
	// sandboxPolicy is the Content Security Policy of every response that is not a file of the UI.
	sandboxPolicy = "sandbox; default-src 'none'; frame-ancestors 'none'"
)

// Region is a cluster that the proxy forwards requests to.
type Region struct {
	Name      string
	Base      *url.URL
	Transport http.RoundTripper // verifies the server and adds the token
	Err       error             // why the region cannot be used; Base and Transport are then nil
}

// Proxy is a web server for one browser session.
type Proxy struct {
	listener net.Listener
	regions  []Region
	pages    map[string]http.Handler // by region
	session  *session
}

// Listen opens a free loopback port. files is the UI, as from ui.Bundle. Serve closes the port.
func Listen(files fs.FS, regions []Region) (*Proxy, error) {
	if _, err := fs.Stat(files, "index.html"); err != nil {
		return nil, ErrNoUI
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("open a port for the web UI: %w", err)
	}
	p := &Proxy{listener: listener, regions: regions, pages: map[string]http.Handler{}, session: newSession()}

	var names []string
	for _, r := range regions {
		names = append(names, url.QueryEscape(r.Name))
	}
	for _, r := range slices.Concat(regions, []Region{{Name: allRegions}}) {
		settings := "selected=" + url.QueryEscape(r.Name) + "&name=" + strings.Join(names, "&name=")
		p.pages[r.Name] = ui.Handler(regionFiles{files, settings}, func() string { return "" })
	}
	return p, nil
}

// Link returns the URL that starts the session. It works once.
func (p *Proxy) Link() string {
	return "http://" + p.listener.Addr().String() + "/ui/#login=" + p.session.link
}

// Serve handles requests until ctx is canceled.
func (p *Proxy) Serve(ctx context.Context) error {
	server := &http.Server{
		Handler:           panics.FromContext(ctx).Handler(panics.API, p),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: api.MaxHeaderBytes,
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve reports the listener's errors

	if err := server.Serve(p.listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the web UI: %w", err)
	}
	return nil
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", sandboxPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")

	// Another site can resolve its own name to this address, and any site can send requests to it.
	host := p.listener.Addr().String()
	origin := r.Header.Get("Origin")
	crossOrigin := origin != "" && origin != "http://"+host
	if r.Host != host || crossOrigin {
		writeError(w, api.NewError(api.CodeForbidden, "", "only pages of http://%s can use this port", host))
		return
	}

	serve := p.servePage
	if strings.HasPrefix(r.URL.Path, "/v1/") {
		serve = p.serveAPI
	}
	if err := serve(w, r); err != nil {
		writeError(w, err)
	}
}

func (p *Proxy) servePage(w http.ResponseWriter, r *http.Request) *api.Error {
	rest, ofRegion := strings.CutPrefix(r.URL.Path, "/region/")
	name, page, _ := strings.Cut(rest, "/")
	isUI := func(path string) bool { return path == "" || path == "ui" || strings.HasPrefix(path, "ui/") }

	switch {
	case !ofRegion && isUI(strings.TrimPrefix(r.URL.Path, "/")):
		p.pages[allRegions].ServeHTTP(w, r)
	case ofRegion && p.pages[name] != nil && strings.HasPrefix(page, "ui/"):
		http.StripPrefix("/region/"+name, p.pages[name]).ServeHTTP(w, r)
	default:
		return api.NewError(api.CodeNoRoute, "open /ui/", "there is no such page or region")
	}
	return nil
}

func (p *Proxy) serveAPI(w http.ResponseWriter, r *http.Request) *api.Error {
	if r.URL.Path == "/v1/acl/token/onetime/exchange" {
		return p.session.start(w, r)
	}

	session := p.session.authorize(r)
	if session == nil {
		return api.NewError(api.CodeForbidden, "run drover --region '*' ui for a new link",
			"the session has ended, or was not started")
	}
	if r.URL.Path == "/v1/ui/session" {
		if r.Method == http.MethodDelete {
			p.session.end()
		}
		writeJSON(w, http.StatusOK, struct{}{})
		return nil
	}

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(session, cancel)()
	r = r.WithContext(ctx)

	query, err := url.ParseQuery(r.URL.RawQuery)
	switch {
	case err != nil || len(query["region"]) != 1:
		return api.NewError(api.CodeInvalid, "add ?region=NAME", "the query must be valid and name one region")
	case query.Has("ws_handshake"): // the first message would carry the session to the region
		return api.NewError(api.CodeInvalid, "send the session as a subprotocol", "ws_handshake is not supported")
	case query.Get("region") == allRegions:
		return p.serveCombined(w, r, query)
	}

	for _, region := range p.regions {
		if region.Name == query.Get("region") {
			return region.forward(w, r, query)
		}
	}
	return api.NewError(api.CodeInvalid, "see drover region list", "you have no region %q", query.Get("region"))
}

// regionFiles adds the selected region and the names of all regions to the UI's pages; see ui/src/region.ts.
type regionFiles struct {
	fs.FS
	settings string // a URL query
}

// ReadFile implements fs.ReadFileFS.
func (f regionFiles) ReadFile(name string) ([]byte, error) {
	data, err := fs.ReadFile(f.FS, name)
	if err != nil || !strings.HasSuffix(name, ".html") {
		return data, err
	}

	meta := `<meta name="regions" content="` + html.EscapeString(f.settings) + `">`
	return bytes.Replace(data, []byte("<title>"), []byte(meta+"\n<title>"), 1), nil
}

func writeError(w http.ResponseWriter, err *api.Error) {
	w.Header().Set(api.HeaderError, err.Code)
	writeJSON(w, err.Status(), err)
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the browser may have disconnected
}
