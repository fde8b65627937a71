package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/net/http/httpguts"
)

// maxPooledHeaders limits the size of the header maps that are reused, because a map never shrinks.
const maxPooledHeaders = 64

// exchange forwards a simple request and its response in the goroutine of the handler, which takes much less CPU time
// than httputil.ReverseProxy and http.Transport do. Clients and backends must not be able to tell the two apart.
type exchange struct {
	pool   *connPool
	client http.ResponseWriter
	out    http.Request // the request to the backend
	url    url.URL      // of out
	header http.Header  // of out

	conn      *backendConn // nil unless a response is being read
	stopWatch func() bool  // keeps the request's cancellation from closing conn
	reusable  bool         // conn may carry another request after the response
}

// isSimple reports whether an exchange can forward a request: it goes to a backend that speaks HTTP/1.1 without TLS,
// and nothing has to be sent or observed while the response is awaited.
func (r *request) isSimple(req *http.Request) bool {
	if req.ContentLength != 0 || r.route.Scheme == "https" || r.route.Scheme == "h2c" || isGRPC(req) ||
		!onlyKeepsAlive(req.Header["Connection"]) || req.Header["Upgrade"] != nil ||
		httptrace.ContextClientTrace(req.Context()) != nil {
		return false
	}
	return len(r.route.Middlewares) == 0 || validHeader(req.Header) // the server has validated the client's headers
}

// onlyKeepsAlive reports whether the values of a Connection header are none, or the one that browsers send.
func onlyKeepsAlive(values []string) bool {
	return len(values) == 0 || len(values) == 1 && strings.EqualFold(values[0], "keep-alive")
}

func validHeader(h http.Header) bool {
	for name, values := range h {
		if !httpguts.ValidHeaderFieldName(name) ||
			slices.ContainsFunc(values, func(v string) bool { return !httpguts.ValidHeaderFieldValue(v) }) {
			return false
		}
	}
	return true
}

// forwardSimple proxies a request for which isSimple is true. If it returns an error, it has not responded.
func (r *request) forwardSimple(w http.ResponseWriter, req *http.Request) error {
	t := r.proxy.transports
	x := t.exchanges.Get().(*exchange)
	x.pool, x.client, r.exchange = &t.simple, w, x
	defer func() {
		x.release(false)
		r.exchange = nil
		if len(x.header) <= maxPooledHeaders {
			clear(x.header)
			*x = exchange{header: x.header}
			t.exchanges.Put(x)
		}
	}()
	x.prepare(req)
	r.rewrite(&httputil.ProxyRequest{In: req, Out: &x.out})
	resp, err := r.transport().RoundTrip(&x.out)
	if err == nil && resp.StatusCode < http.StatusOK {
		err = fmt.Errorf("unexpected status %d", resp.StatusCode)
	}
	if err != nil {
		return err
	}
	buffer := t.Get()
	defer t.Put(buffer)
	if x.respond(resp, buffer) != nil {
		panic(http.ErrAbortHandler) // so that the client does not take the response for complete
	}
	return nil
}

// prepare derives the request to the backend from the client's, which stays unchanged.
func (x *exchange) prepare(req *http.Request) {
	x.out, x.url = *req, *req.URL
	x.out.URL, x.out.Header = &x.url, x.header
	x.out.Body, x.out.Close = nil, false
	for name, values := range req.Header {
		if !isHopByHop(name) && name != "Forwarded" {
			x.header[name] = values
		}
	}
	if httpguts.HeaderValuesContainsToken(req.Header["Te"], "trailers") {
		x.header["Te"] = []string{"trailers"}
	}
	if _, sent := x.header["User-Agent"]; !sent {
		x.header["User-Agent"] = nil // keeps net/http from adding its own
	}
}

// isHopByHop reports whether a header describes one connection, even if Connection does not name it.
func isHopByHop(name string) bool {
	switch name {
	case "Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Connection", "Te", "Trailer",
		"Transfer-Encoding", "Upgrade":
		return true
	}
	return false
}

// send sends the request to one backend and reads the headers of its response. Like transports.send, it tries a new
// connection if a reused one fails, provided that nothing was written or the request is idempotent.
func (x *exchange) send(req *http.Request, a attempt) (*http.Response, error) {
	addr := a.backend.host
	req.URL.Scheme, req.URL.Host = "http", addr
	for connect := x.pool.get; req.Context().Err() == nil; {
		c, err := connect(req.Context(), addr)
		if err != nil {
			return nil, err
		}
		x.conn, x.stopWatch = c, context.AfterFunc(req.Context(), c.close)

		watch := &silenceWatch{attempt: a, abort: c.close}
		watch.start(c.socket, nil)
		resp, responded, err := x.roundTrip(req)
		if aborted := watch.stop(); aborted {
			x.release(false)
			return nil, a.silenceError()
		}
		if err == nil {
			return resp, nil
		}

		x.release(false)
		mayRepeat := isSafe(req) || !c.wrote || isIdempotent(req) && !errors.Is(err, syscall.ETIMEDOUT)
		if !c.reused() || responded || !mayRepeat {
			return nil, err
		}
		if !errors.Is(err, errNotIdle) {
			connect = x.pool.dial
		}
	}
	return nil, context.Cause(req.Context())
}

// roundTrip uses the current connection. It passes informational responses on to the client. responded reports whether
// the backend has sent anything.
func (x *exchange) roundTrip(req *http.Request) (resp *http.Response, responded bool, err error) {
	c := x.conn
	sendErr := c.send(req)
	if sendErr != nil && !c.wrote {
		return nil, false, sendErr
	}
	// A backend may respond and close the connection before it has read the whole request.
	c.readLimit = maxHeader
	if _, err := c.in.Peek(1); sendErr != nil && err != nil {
		return nil, false, sendErr
	} else if err != nil {
		return nil, false, err
	}
	for {
		if resp, err = http.ReadResponse(c.in, req); err != nil {
			return nil, true, err
		}
		if resp.StatusCode/100 != 1 || resp.StatusCode == http.StatusSwitchingProtocols {
			c.readLimit, x.reusable = math.MaxInt64, sendErr == nil && !resp.Close
			return resp, true, nil
		}
		addHeaders(x.client.Header(), resp.Header)
		x.client.WriteHeader(resp.StatusCode)
		clear(x.client.Header())
		c.readLimit = maxHeader
	}
}

// release gives up the connection, if there is one. complete reports whether the whole response has been read.
func (x *exchange) release(complete bool) {
	c := x.conn
	if c == nil {
		return
	}
	x.conn = nil
	if x.stopWatch() && complete && x.reusable {
		x.pool.put(c)
	} else {
		c.close()
	}
}

// respond copies a response to the client. It does not close the body, which would read the rest of it.
func (x *exchange) respond(resp *http.Response, buffer []byte) error {
	for _, list := range resp.Header["Connection"] {
		for name := range strings.SplitSeq(list, ",") {
			if name = strings.Trim(name, " \t"); name != "keep-alive" { // the usual value, which is deleted below
				resp.Header.Del(name)
			}
		}
	}
	maps.DeleteFunc(resp.Header, func(name string, _ []string) bool { return isHopByHop(name) })
	h := x.client.Header()
	addHeaders(h, resp.Header)
	announced := len(resp.Trailer)
	if announced > 0 {
		h.Add("Trailer", strings.Join(slices.Sorted(maps.Keys(resp.Trailer)), ", "))
	}
	x.client.WriteHeader(resp.StatusCode)
	if err := x.copyBody(resp, buffer); err != nil || len(resp.Trailer) == 0 {
		return err
	}
	x.flush() // otherwise net/http may send a Content-Length, which rules out trailers
	prefix := ""
	if len(resp.Trailer) != announced {
		prefix = http.TrailerPrefix
	}
	for name, values := range resp.Trailer {
		for _, value := range values {
			x.client.Header().Add(prefix+name, value)
		}
	}
	return nil
}

// copyBody copies the body of a response to the client, and releases the connection as soon as the body has been read.
func (x *exchange) copyBody(resp *http.Response, buffer []byte) error {
	stream := isStream(resp)
	if stream {
		x.conn.beforeRead = x.flush // the headers must not wait for the body
	}
	for {
		n, readErr := resp.Body.Read(buffer)
		x.conn.beforeRead = nil
		if readErr == io.EOF {
			x.release(true)
		}
		if n > 0 {
			if _, err := x.client.Write(buffer[:n]); err != nil {
				return err
			}
			if stream {
				x.flush()
			}
		}
		if readErr == io.EOF {
			return nil
		}
		if readErr != nil {
			return readErr
		}
	}
}

// flush sends buffered data to the client. The next Write reports the error.
func (x *exchange) flush() { _ = http.NewResponseController(x.client).Flush() }

// isStream reports whether each part of a response must reach the client without delay.
func isStream(resp *http.Response) bool {
	mediaType, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	return resp.ContentLength < 0 || strings.EqualFold(strings.TrimSpace(mediaType), "text/event-stream")
}

// addHeaders adds the values of src to dst, which may then share them.
func addHeaders(dst, src http.Header) {
	for name, values := range src {
		if existing := dst[name]; len(existing) > 0 {
			values = slices.Concat(existing, values)
		}
		dst[name] = values
	}
}
