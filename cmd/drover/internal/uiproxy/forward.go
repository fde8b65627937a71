package uiproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
)

func isWebSocket(r *http.Request) bool {
	return strings.EqualFold(r.Header.Get("Upgrade"), "websocket")
}

func copyHeaders(to, from http.Header, names ...string) {
	for _, name := range names {
		if value := from.Get(name); value != "" {
			to.Set(name, value)
		}
	}
}

// send sends a request to the region. It takes only the path from the request's URL, and rejects redirects.
func (g *Region) send(req *http.Request, query url.Values) (*http.Response, error) {
	if g.Err != nil {
		return nil, g.Err
	}

	req.URL = &url.URL{
		Scheme: g.Base.Scheme, Host: g.Base.Host,
		Path: req.URL.Path, RawPath: req.URL.RawPath, RawQuery: query.Encode(),
	}
	req.Header.Set(api.HeaderClient, "ui")
	res, err := g.Transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}

	redirects := res.StatusCode/100 == 3 && res.StatusCode != http.StatusNotModified
	switchesUnasked := res.StatusCode < http.StatusOK && !isWebSocket(req)
	if redirects || switchesUnasked {
		_ = res.Body.Close() // the status is the error
		return nil, fmt.Errorf("it responded with status %d", res.StatusCode)
	}
	return res, nil
}

func (g *Region) unavailable(err error) *api.Error {
	return api.NewError(api.CodeUnreachable, "", "region %s is unavailable: %v", g.Name, err)
}

// forward proxies a request. The query keeps the region's name, so that a cluster with another name refuses it.
// httputil.ReverseProxy would also pass on the headers of informational responses, and trailers.
func (g *Region) forward(w http.ResponseWriter, r *http.Request, query url.Values) *api.Error {
	req := &http.Request{
		Method: r.Method, URL: r.URL, Header: http.Header{}, Body: r.Body, ContentLength: r.ContentLength,
	}
	copyHeaders(req.Header, r.Header, "Accept", "Accept-Encoding", "Content-Type", "If-None-Match", api.HeaderRequestID)
	if isWebSocket(r) {
		req.Header.Set("Connection", "Upgrade")
		copyHeaders(req.Header, r.Header, "Upgrade", "Sec-Websocket-Key", "Sec-Websocket-Version")
	}

	res, err := g.send(req.WithContext(r.Context()), query)
	if err != nil {
		failure := g.unavailable(err)
		if r.Method != http.MethodGet && g.Err == nil {
			failure.Next = "check whether the change was made before you try again"
		}
		return failure
	}
	defer res.Body.Close()

	if res.StatusCode == http.StatusSwitchingProtocols {
		if err := relaySocket(r.Context(), w, res); err != nil {
			return g.unavailable(err)
		}
		return nil
	}

	copyHeaders(w.Header(), res.Header, "Content-Encoding", "Etag", "Retry-After", api.HeaderError, api.HeaderIndex,
		api.HeaderKnownLeader, api.HeaderLastContact, api.HeaderNextToken, api.HeaderTotal, api.HeaderRequestID)
	w.Header().Set("Content-Type", inertType(res.Header.Get("Content-Type")))
	w.WriteHeader(res.StatusCode)

	out := flusher{w}
	_, _ = out.Write(nil) // a stream may stay silent after its headers; the copy reports errors
	if _, err := io.Copy(out, res.Body); err != nil {
		panic(http.ErrAbortHandler) // a truncated download must not look complete
	}
	return nil
}

// inertType replaces the content types that a browser might render or run.
func inertType(contentType string) string {
	media, _, _ := mime.ParseMediaType(contentType) // an invalid type is replaced too
	if slices.Contains([]string{"application/json", "application/x-ndjson", "text/plain"}, media) {
		return media
	}
	return "application/octet-stream"
}

// flusher sends each write immediately.
type flusher struct{ w http.ResponseWriter }

// Write implements io.Writer.
func (f flusher) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	return n, errors.Join(err, http.NewResponseController(f.w).Flush())
}

// relaySocket connects the browser to the WebSocket that a region has accepted, until either side closes it. It returns
// an error only if it has not responded.
func relaySocket(ctx context.Context, w http.ResponseWriter, res *http.Response) error {
	region, ok := res.Body.(io.ReadWriteCloser)
	if !ok {
		return errors.New("its response does not open a WebSocket")
	}
	browser, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	closeBoth := sync.OnceFunc(func() { _, _ = browser.Close(), region.Close() }) // either may be closed already
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()

	h := http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Protocol": {socketProtocol}}
	copyHeaders(h, res.Header, "Sec-Websocket-Accept")
	head := http.Response{StatusCode: res.StatusCode, ProtoMajor: 1, ProtoMinor: 1, Header: h}
	_ = head.Write(browser) // the copies fail too

	wg.Go(func() {
		defer closeBoth()
		defer panics.FromContext(ctx).Recover(panics.API)
		_, _ = io.Copy(region, buffered.Reader) // returns when either side closes
	})
	_, _ = io.Copy(browser, region) // returns when either side closes
	return nil
}
