package nomad

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
)

const headerToken = "X-Nomad-Token"

// SharedLayer is like Layer, for a Listener that Drover's own clients use too. They may also send X-Nomad-Token, so it
// translates only requests with that header that cannot be theirs: those of Nomad's Go client, those for routes that
// only Nomad has, and those with Nomad's options. A list of host volumes needs no header, because the regular route
// rejects it.
func SharedLayer(next http.Handler) http.Handler {
	l := sync.OnceValue(func() *layer { return &layer{next: next, routes: sortedRoutes()} })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if (r.Header.Get(headerToken) != "" || listsHostVolumes(r)) && l().recognizes(r) {
			l().ServeHTTP(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

func (l *layer) recognizes(r *http.Request) bool {
	if r.Header.Get(api.HeaderClient) != "" || r.Header.Get(api.TokenHeader) != "" {
		return false
	}
	// A proxy sends the requests of many clients over one connection, and reorders their headers.
	proxied := r.Header.Get("X-Forwarded-For") != "" || r.Header.Get("Forwarded") != ""
	if c, ok := r.Context().Value(connKey{}).(*conn); ok && c.goClient.Load() && !proxied {
		return true
	}
	rt := l.match(r)
	if rt == nil {
		return false
	}
	switch rt.Name {
	case "job.plan":
		return rt.hasField(r, "PolicyOverride")
	case "job.dispatch":
		return rt.hasField(r, "idempotency_token")
	case "job.stop":
		return r.URL.Query().Has("global") || r.URL.Query().Has("eval_priority")
	case "acl.token.create", "acl.token.update":
		return rt.hasField(r, "Global")
	}
	return rt.nomadOnly || listsHostVolumes(r)
}

func listsHostVolumes(r *http.Request) bool {
	return r.URL.Path == "/v1/volumes" && r.Method == http.MethodGet && r.URL.Query().Get("type") == "host"
}

// hasField reports whether the body of a request has a field. The body remains readable.
func (rt *route) hasField(r *http.Request, name string) bool {
	data, err := overload.ReadBody(r.Context(), io.LimitReader(r.Body, rt.MaxBody), r.ContentLength, rt.MaxBody)
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(data), r.Body), r.Body}

	// The route reports either error again.
	return err == nil && overload.AdmitBody(r.Context(), &rt.Route, data) == nil && objectOf(data)[name] != nil
}

// Listener returns a listener whose connections tell SharedLayer whether they come from Nomad's Go client.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

// Accept returns the next connection.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// conn inspects the header of its first request.
type conn struct {
	net.Conn
	head      []byte // the part of the header that has arrived
	inspected bool
	goClient  atomic.Bool
}

type connKey struct{}

// ConnContext makes the connection available to SharedLayer.
func (c *conn) ConnContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// Read reads from the connection.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.inspected {
		c.head = append(c.head, p[:n]...)
		if head, _, complete := bytes.Cut(c.head, []byte("\r\n\r\n")); complete || len(c.head) > api.MaxHeaderBytes {
			c.goClient.Store(isGoClient(string(head)))
			c.head, c.inspected = nil, true
		}
	}
	return n, err
}

// isGoClient reports whether a request header comes from Nomad's Go client. That client does not name itself, but it
// sets Accept-Encoding, which net/http then sends in alphabetical order. For other Go programs net/http adds that field
// last. The order is lost once the header is parsed.
func isGoClient(head string) bool {
	before, _, hasToken := strings.Cut(head, "\r\n"+headerToken+": ")
	return hasToken && strings.Contains(before, "\r\nUser-Agent: Go-http-client/") &&
		strings.Contains(before+"\r\n", "\r\nAccept-Encoding: gzip\r\n")
}
