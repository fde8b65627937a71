package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// maxAuthBody limits the request body that is sent to an authentication server, and the body of its response.
const maxAuthBody = 16 << 20

// authenticator is a forwardauth middleware.
type authenticator struct {
	*state.RouteForwardAuth
	server  *target
	pattern *regexp.Regexp // ResponseHeadersRegex; nil if there is none
}

// forwardAuth returns a middleware that lets a request pass only if an authentication server responds with status 2xx.
func forwardAuth(config *state.RouteForwardAuth) (_ middleware, err error) {
	a := &authenticator{RouteForwardAuth: config}
	if a.server, err = newTarget(&config.Target); err != nil {
		return nil, err
	}
	if text := config.ResponseHeadersRegex; text != "" {
		if a.pattern, err = rule.Regexp(text); err != nil {
			return nil, fmt.Errorf("has an invalid header pattern %q: %w", text, err)
		}
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			body := requestOf(w).newSpool(maxAuthBody, 0)
			defer body.Close()
			if a.ForwardBody && !a.readBody(w, req, body) {
				return
			}
			if admitted, cookies := a.ask(w, req, body); admitted {
				next.ServeHTTP(withCookies(w, cookies), req)
			}
		})
	}, nil
}

// readBody moves the request's body into memory, so that both servers can read it. If it fails, it sends the response.
func (a *authenticator) readBody(w http.ResponseWriter, req *http.Request, body *spool) bool {
	limit := min(cmp.Or(a.MaxBody, maxAuthBody), maxAuthBody)
	n, err := io.Copy(body, io.LimitReader(requestOf(w).paced.body(req), limit+1))
	switch {
	case n > limit:
		writeStatus(w, http.StatusUnauthorized, "the request body is too large to be authenticated")
	case errors.Is(err, errSpoolFull):
		writeStatus(w, http.StatusServiceUnavailable, "too many request bodies are waiting for authentication")
	case err != nil:
		writeStatus(w, http.StatusBadRequest, "the request body is incomplete")
	default:
		body.replace(req)
		return true
	}
	return false
}

// ask queries the server. If it admits the request, ask adds its headers to req and returns the Set-Cookie values for
// the client. Otherwise ask sends the response.
func (a *authenticator) ask(w http.ResponseWriter, req *http.Request, body *spool) (admitted bool, cookies []string) {
	r := requestOf(w)
	ctx, cancel := context.WithTimeout(req.Context(), targetTimeout)
	defer cancel()
	query := a.newQuery(r, req, body).WithContext(ctx)
	resp, err := a.server.roundTrip(r.proxy.source.Load(), query)
	if err != nil {
		r.err = fmt.Errorf("forwardauth: %w", err)
		if req.Context().Err() != nil {
			r.status = statusClientClosed
			return false, nil
		}
		writeStatus(w, http.StatusInternalServerError, "the authentication server is not available")
		return false, nil
	}
	defer resp.Body.Close()
	limit := min(cmp.Or(a.MaxResponseBody, maxAuthBody), maxAuthBody)
	page, granted := r.newSpool(maxAuthBody, 0), resp.StatusCode/100 == 2
	defer page.Close()
	var keep io.Writer = page
	if granted {
		keep = io.Discard
	}
	switch n, err := io.Copy(keep, io.LimitReader(resp.Body, limit+1)); {
	case n > limit:
		writeStatus(w, http.StatusUnauthorized, "the response of the authentication server is too large")
	case err != nil, resp.StatusCode < http.StatusOK:
		r.err = fmt.Errorf("forwardauth: status %d: %w", resp.StatusCode, cmp.Or(err, errors.ErrUnsupported))
		writeStatus(w, http.StatusInternalServerError, "the response of the authentication server is incomplete")
	case granted:
		a.copyIdentity(req, resp)
		return true, slices.DeleteFunc(resp.Header["Set-Cookie"], func(c string) bool {
			return !slices.Contains(a.Cookies, cookieName(c))
		})
	default:
		a.deny(w, resp, page)
	}
	return false, nil
}

func (a *authenticator) newQuery(r *request, req *http.Request, body *spool) *http.Request {
	query := &http.Request{Method: http.MethodGet, URL: a.server.url, Host: a.server.url.Host,
		Header: endToEnd(req.Header, a.RequestHeaders)}
	if a.PreserveMethod {
		query.Method = req.Method
	}
	if !a.TrustForwarded {
		maps.DeleteFunc(query.Header, func(name string, _ []string) bool {
			return strings.HasPrefix(name, "X-Forwarded-")
		})
	}
	maps.Copy(query.Header, r.origin(req, a.TrustForwarded))
	if body.size > 0 {
		data := bytes.Clone(body.memory) // the transport may read it after the handler has returned
		query.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
		query.Body, _ = query.GetBody()
		query.ContentLength = body.size
	}
	return query
}

// copyIdentity replaces the headers that the server may set, including those that it has omitted.
func (a *authenticator) copyIdentity(req *http.Request, resp *http.Response) {
	if a.pattern != nil {
		ingress.DeleteMatchingHeaders(req.Header, a.pattern.MatchString)
		for name, values := range endToEnd(resp.Header, nil) {
			if a.pattern.MatchString(name) {
				req.Header[name] = values
			}
		}
	}
	for _, name := range a.ResponseHeaders {
		ingress.DeleteHeader(req.Header, name)
	}
	for _, name := range a.ResponseHeaders {
		if values := resp.Header.Values(name); len(values) > 0 {
			req.Header[http.CanonicalHeaderKey(name)] = values
		}
	}
}

// deny passes the server's response to the client.
func (a *authenticator) deny(w http.ResponseWriter, resp *http.Response, page *spool) {
	if a.SignInURL != "" && resp.StatusCode == http.StatusUnauthorized {
		w.Header().Set("Location", a.SignInURL)
		writeStatus(w, http.StatusFound, "see "+a.SignInURL)
		return
	}
	maps.Copy(w.Header(), endToEnd(resp.Header, nil))
	w.Header().Del("Content-Length") // the response to HEAD has one, but no body
	if location := resp.Header.Get("Location"); location != "" && !a.PreserveLocation {
		if absolute, err := a.server.url.Parse(location); err == nil {
			absolute.User = nil
			w.Header().Set("Location", absolute.String())
		}
	}
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, page.reader()) // fails only if the client is gone
}

func cookieName(setCookie string) string {
	name, _, _ := strings.Cut(setCookie, "=")
	return strings.TrimSpace(name)
}

// withCookies returns a writer that adds cookies to the response, in place of the backend's cookies of those names.
func withCookies(w http.ResponseWriter, cookies []string) http.ResponseWriter {
	if len(cookies) == 0 {
		return w
	}
	return &interceptor{ResponseWriter: w, onStatus: func(int) bool {
		others := slices.DeleteFunc(w.Header()["Set-Cookie"], func(c string) bool {
			return slices.ContainsFunc(cookies, func(own string) bool { return cookieName(own) == cookieName(c) })
		})
		w.Header()["Set-Cookie"] = append(others, cookies...)
		return false
	}}
}
