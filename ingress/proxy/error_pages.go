package proxy

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// interceptor lets a middleware change or replace the response of the handlers after it.
type interceptor struct {
	http.ResponseWriter
	// onStatus is called before the final status is sent. If it returns true, the handler's response is discarded.
	onStatus  func(status int) (replaced bool)
	started   bool
	discarded bool
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (i *interceptor) Unwrap() http.ResponseWriter { return i.ResponseWriter }

// Header returns the response's headers.
func (i *interceptor) Header() http.Header {
	if i.discarded {
		return http.Header{}
	}
	return i.ResponseWriter.Header()
}

// WriteHeader sends the status, unless the middleware replaces the response.
func (i *interceptor) WriteHeader(status int) {
	if status >= http.StatusOK && !i.started {
		i.started = true
		i.discarded = i.onStatus(status)
	}
	if !i.discarded {
		i.ResponseWriter.WriteHeader(status)
	}
}

// Write writes a part of the response body.
func (i *interceptor) Write(b []byte) (int, error) {
	if !i.started {
		i.WriteHeader(http.StatusOK)
	}
	if i.discarded {
		return len(b), nil
	}
	return i.ResponseWriter.Write(b)
}

// Flush sends buffered data to the client.
func (i *interceptor) Flush() {
	if i.started && !i.discarded {
		_ = http.NewResponseController(i.ResponseWriter).Flush() // the next Write reports the error
	}
}

// resetHeaders replaces the headers of a response.
func resetHeaders(w http.ResponseWriter, to http.Header) {
	clear(w.Header())
	maps.Copy(w.Header(), to)
}

// errorPages returns a middleware that replaces responses with certain statuses by a page from another server.
func errorPages(e *state.RouteErrors) (middleware, error) {
	if len(e.Statuses) == 0 {
		return func(next http.Handler) http.Handler { return next }, nil
	}
	server, err := newTarget(&e.Target)
	if err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			before, requested := w.Header().Clone(), req.URL.RequestURI()
			next.ServeHTTP(&interceptor{ResponseWriter: w, onStatus: func(status int) bool {
				if !slices.ContainsFunc(e.Statuses, func(r state.RouteStatusRange) bool { return r.Contains(status) }) {
					return false
				}
				resetHeaders(w, before)
				serveErrorPage(w, req, e, server, failure{status, requested})
				return true
			}}, req)
		})
	}, nil
}

// failure describes the response that an error page replaces.
type failure struct {
	status int
	uri    string // of the request, before later middlewares changed it
}

func serveErrorPage(w http.ResponseWriter, req *http.Request, e *state.RouteErrors, server *target, f failure) {
	r, status := requestOf(w), f.status
	if i := slices.IndexFunc(e.Rewrites, func(r state.RouteStatusRange) bool { return r.Contains(status) }); i >= 0 {
		status = e.Rewrites[i].Rewrite
	}
	origin := r.origin(req, true)
	origin.Del("X-Forwarded-Method") // only authentication servers receive these two
	origin.Del("X-Forwarded-Uri")
	requested := origin.Get("X-Forwarded-Proto") + "://" + req.Host + f.uri
	path := strings.NewReplacer("{status}", strconv.Itoa(status), "{originalStatus}", strconv.Itoa(f.status),
		"{url}", url.QueryEscape(requested)).Replace("/" + strings.TrimPrefix(e.Query, "/"))
	ctx, cancel := context.WithTimeout(req.Context(), targetTimeout)
	defer cancel()
	query, err := http.NewRequestWithContext(ctx, http.MethodGet, server.url.Scheme+"://"+server.url.Host+path, nil)
	var page *http.Response
	if err == nil {
		if !e.OwnHost {
			query.Host = req.Host
		}
		query.Header = endToEnd(req.Header, e.RequestHeaders)
		for _, name := range []string{"If-Match", "If-Modified-Since", "If-None-Match", "If-Range", "Range"} {
			query.Header.Del(name) // they refer to the requested resource
		}
		maps.Copy(query.Header, origin)
		page, err = server.roundTrip(r.proxy.source.Load(), query)
	}
	if err != nil {
		r.err = fmt.Errorf("error page: %w", err)
		writeStatus(w, f.status, "the error page is not available")
		return
	}
	defer page.Body.Close()
	maps.Copy(w.Header(), endToEnd(page.Header, nil))
	w.WriteHeader(status)
	_, _ = io.Copy(w, page.Body) // the status has been sent, so a failure only shortens the page
}
