package proxy

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

type middleware func(next http.Handler) http.Handler

// chain returns the handler of a route. identity has the headers that clients may not send to its service. A route
// whose middlewares cannot be built rejects every request, because one of them may restrict access.
func (p *Proxy) chain(r *route, identity identity) http.Handler {
	var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		requestOf(w).forward(w, req)
	})
	identity = identity.except(&r.Route)
	guard, err := ingress.NewGuard(&r.Route)
	for i := len(r.Middlewares) - 1; i >= 0 && err == nil; i-- {
		var m middleware
		if m, err = newMiddleware(&r.Middlewares[i]); err == nil {
			h = m(h)
		}
	}
	if err != nil {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			writeStatus(w, http.StatusInternalServerError, fmt.Sprintf("a middleware of the route to service %q %v",
				r.service.Name, err))
		})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if err := guard.Check(req, requestOf(w).routeOf); err != nil {
			writeStatus(w, http.StatusBadRequest, err.Error())
			return
		}
		identity.remove(req.Header)
		h.ServeHTTP(w, req)
	})
}

func newMiddleware(m *state.Middleware) (middleware, error) {
	switch {
	case len(m.StripPrefix) > 0, m.AddPrefix != "", m.ReplacePath != nil, len(m.StripPrefixRegex) > 0:
		return rewritePath(m)
	case m.Redirect != nil:
		return redirect(m.Redirect)
	case m.BasicAuth != nil:
		return basicAuth(m.BasicAuth)
	case m.RateLimit != nil:
		return rateLimit(m.RateLimit)
	case m.Compress:
		return compress(m.Compression)
	case len(m.Deny) > 0:
		return denyList(m.Deny)
	case len(m.Allow) > 0:
		return allowList(m.Allow, state.RouteIPStrategy{}, m.RejectStatus)
	case m.Missing != "":
		return nil, errors.New("is missing: " + m.Missing)
	}
	return newOtherMiddleware(m)
}

// newOtherMiddleware builds the remaining kinds. Those may also have an empty Headers, which is
// therefore checked last.
func newOtherMiddleware(m *state.Middleware) (middleware, error) {
	switch {
	case m.TLS != nil:
		return requireTLS(m.TLS)
	case m.ForwardAuth != nil:
		return forwardAuth(m.ForwardAuth)
	case m.AllowForwarded != nil:
		return allowList(m.AllowForwarded.Networks, m.AllowForwarded.Strategy, m.RejectStatus)
	case m.AllowHosts != nil:
		return allowHosts(m.AllowHosts), nil
	case m.PassClientCert != nil:
		return passClientCert(m.PassClientCert), nil
	case m.Errors != nil:
		return errorPages(m.Errors)
	case m.Buffering != nil:
		return buffering(m.Buffering), nil
	case m.GRPCWeb != nil:
		return grpcWeb(m.GRPCWeb), nil
	case m.InFlight != nil:
		return inFlight(m.InFlight)
	case m.Retry != nil:
		return retry(m.Retry), nil
	case m.Headers != nil:
		return headers(m.Headers, m.STSNeedsTLS)
	}
	return nil, errors.New("has a type that this version does not support")
}

// rewritePath returns a middleware that changes the path, and reports the change to the service in a header.
func rewritePath(m *state.Middleware) (middleware, error) {
	rewrite, err := ingress.NewRewrite(m)
	if err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			path, header, err := rewrite.Apply(req.URL.EscapedPath())
			if err != nil {
				writeStatus(w, http.StatusBadRequest, err.Error())
				return
			}
			ingress.SetPath(req.URL, path)
			if header != "" {
				req.Header.Set(rewrite.Header, header)
			}
			next.ServeHTTP(w, req)
		})
	}, nil
}

// retry returns a middleware that repeats a request while none of the service's backends accepts a connection.
func retry(config *state.RouteRetry) middleware {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			r, before := requestOf(w), w.Header().Clone()
			var sent atomic.Bool
			ctx := httptrace.WithClientTrace(req.Context(),
				&httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
					sent.Store(true)
				}})
			for attempt := 1; ; attempt++ {
				i := &interceptor{ResponseWriter: w, onStatus: func(status int) bool {
					return status == http.StatusBadGateway && !sent.Load() && attempt < config.Attempts
				}}
				clone := req.Clone(ctx)
				clone.Body = io.NopCloser(req.Body) // stays open for the next attempt
				next.ServeHTTP(i, clone)
				if !i.discarded {
					return
				}
				resetHeaders(w, before)
				r.err = nil
				wait := config.Interval + config.Interval*time.Duration(attempt-1)/time.Duration(config.Attempts-1)
				if pause.For(ctx, wait) != nil {
					r.status = statusClientClosed
					return
				}
			}
		})
	}
}
