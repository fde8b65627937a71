package nomad

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/internal/pause"
)

// exchange is one request of a Nomad client.
type exchange struct {
	*layer
	route     *route // nil for an unknown path
	w         http.ResponseWriter
	r         *http.Request
	query     url.Values
	status    int  // of a handler's response; 0 means 200
	forwarded bool // the response has been sent
}

// id returns the {id} of the request's path.
func (x *exchange) id() string {
	id, _ := x.route.escapedID(x.r.URL.EscapedPath())
	id, _ = url.PathUnescape(id) // a part of a valid path
	return id
}

// namespace returns the namespace of the request.
func (x *exchange) namespace() string { return cmp.Or(x.query.Get("namespace"), api.DefaultNamespace) }

// pollInterval is the delay of a blocking query on a route that cannot block.
const pollInterval = time.Second

// pace delays a blocking query on a route that cannot block. A blocking query may return without a change, but a client
// that repeats it must not spin.
func (x *exchange) pace() {
	if index := x.query.Get("index"); index != "" && index != "0" && x.route.Method == http.MethodGet &&
		!x.route.Blocking && !x.route.Stream {
		_ = pause.For(x.r.Context(), pollInterval) // a canceled request fails later
	}
}

// forward passes the request to the regular API and translates the response with t.
func (x *exchange) forward(t translation) {
	x.forwarded = true
	next := x.next
	if rt := x.route; rt != nil {
		x.query = knownParameters(&rt.Route, x.query)
		if rt.Request != nil {
			data, err := x.body()
			if err != nil {
				x.fail(err)
				return
			}
			setBody(x.r, dropUnset(data, rt.Request))
		}
		if rt.List && x.r.Method == http.MethodGet && !x.query.Has("per_page") {
			next = allPages(next)
		}
	}
	x.r.URL.RawQuery = x.query.Encode()
	rw := &responseWriter{ResponseWriter: x.w, translation: t, head: x.r.Method == http.MethodHead,
		path: x.r.URL.EscapedPath()}
	next.ServeHTTP(rw, x.r)
	rw.finish()
}

// body reads the request body.
func (x *exchange) body() ([]byte, error) {
	limit := cmp.Or(x.route.MaxBody, api.DefaultMaxBody)
	data, err := overload.ReadBody(x.r.Context(), http.MaxBytesReader(x.w, x.r.Body, limit), x.r.ContentLength, limit)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, api.NewError(api.CodeTooLarge, "", "the request body must not exceed %d bytes", limit)
	} else if errors.Is(err, api.ErrBusy) {
		return nil, err
	} else if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "the request body is incomplete")
	}
	// The deadline for the body would otherwise cancel a request that takes longer.
	_ = http.NewResponseController(x.w).SetReadDeadline(time.Time{})
	return overload.TrimBOM(data), overload.AdmitBody(x.r.Context(), &x.route.Route, data)
}

func setBody(r *http.Request, data []byte) {
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(data)), int64(len(data))
}

// call sends a request to a regular route and decodes the response into out, which may be nil. The client gets the
// response's headers. An error is usually an *api.Error.
func (x *exchange) call(name, id string, query url.Values, body, out any) error {
	res, err := x.send(name, id, query, body)
	if err != nil {
		return err
	}
	for key, values := range res.header {
		if strings.HasPrefix(key, "X-") || key == "Retry-After" {
			x.w.Header()[key] = values
		}
	}
	return res.decode(out)
}

// lookup reads an object for the layer's own use.
func (x *exchange) lookup(name, id string, query url.Values, out any) error {
	res, err := x.send(name, id, query, nil)
	if err != nil {
		return err
	}
	return res.decode(out)
}

func inNamespace(namespace string) url.Values { return url.Values{"namespace": {namespace}} }

func (x *exchange) send(name, id string, query url.Values, body any) (*recorder, error) {
	rt := &x.routes[slices.IndexFunc(x.routes, func(rt route) bool { return rt.Name == name })]
	r := x.r.Clone(x.r.Context())
	r.Method = rt.Method
	r.Header.Del("If-None-Match")
	r.URL = &url.URL{
		Path: strings.Replace(rt.Path, "{id}", id, 1), RawPath: strings.Replace(rt.Path, "{id}", url.PathEscape(id), 1),
		RawQuery: knownParameters(&rt.Route, query).Encode(),
	}
	setBody(r, nil)
	if body != nil {
		data, err := encodeRequest(body, rt.Request)
		if err != nil {
			return nil, fmt.Errorf("encode the request for %s: %w", name, err)
		}
		setBody(r, data)
	}
	next, res := x.next, newRecorder()
	if rt.List && !query.Has("per_page") {
		next = allPages(next)
	}
	next.ServeHTTP(res, r)
	return res, nil
}

// respond sends the result of a handler.
func (x *exchange) respond(v any, err error) {
	if x.forwarded {
		return
	}
	var data []byte
	if err == nil {
		data, err = json.Marshal(v)
	}
	if err != nil {
		x.fail(err)
		return
	}
	x.w.Header().Del(api.HeaderError) // of a request whose failure the handler expected
	x.write(cmp.Or(x.status, http.StatusOK), "application/json", data)
}

func (x *exchange) fail(err error) {
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		e = api.NewError(api.CodeInternal, "", "translate for Nomad's clients: %s", err)
	}
	status, text := plainError("", e)
	x.w.Header().Set(api.HeaderError, e.Code)
	x.write(status, "text/plain; charset=utf-8", []byte(text))
}

// writeTimeout limits the time to send a handler's response, in addition to a second per KiB.
const writeTimeout = 30 * time.Second

func (x *exchange) write(status int, contentType string, data []byte) {
	x.w.Header().Set("Content-Type", contentType)
	x.w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	extendDeadline(x.w, len(data))
	x.w.WriteHeader(status)
	_, _ = x.w.Write(data) // the client may have disconnected
}

// extendDeadline allows time to send a response. The connection's deadline may have passed during a blocking query.
func extendDeadline(w http.ResponseWriter, size int) {
	deadline := time.Now().Add(writeTimeout + time.Duration(size>>10)*time.Second)
	_ = http.NewResponseController(w).SetWriteDeadline(deadline) // the next write reports a closed connection
}

// recorder holds a response of the regular API.
type recorder struct {
	bytes.Buffer
	header http.Header
	status int
}

func newRecorder() *recorder { return &recorder{header: http.Header{}, status: http.StatusOK} }

// Header returns the response's headers.
func (r *recorder) Header() http.Header { return r.header }

// WriteHeader records the status.
func (r *recorder) WriteHeader(status int) { r.status = status }

func (r *recorder) decode(out any) error {
	if r.status != http.StatusOK {
		e := new(api.Error)
		if json.Unmarshal(r.Bytes(), e) != nil || e.Code == "" {
			return api.NewError(api.CodeInvalid, "check the path", "the request failed with status %d", r.status)
		}
		return e
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(r.Bytes(), out)
}

// maxPages limits the pages that are joined. A longer list ends with a token for the next page.
const maxPages = 100

// allPages returns a handler that joins the pages of a list, because Nomad's lists are complete unless the client sets
// per_page. The response has the index of the first page, so a blocking query misses no change.
func allPages(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.Header.Del("If-None-Match") // it would match the first page only
		out := newRecorder()
		next.ServeHTTP(out, r)
		for range maxPages - 1 {
			token := out.header.Get(api.HeaderNextToken)
			if token == "" || out.status != http.StatusOK {
				break
			}
			q := r.URL.Query()
			q.Del("index")
			q.Set("next_token", token)
			r.URL.RawQuery = q.Encode()
			page := newRecorder()
			next.ServeHTTP(page, r)
			out = out.join(page)
		}
		maps.Copy(w.Header(), out.header)
		extendDeadline(w, out.Len())
		w.WriteHeader(out.status)
		_, _ = w.Write(out.Bytes()) // the client may have disconnected
	})
}

// join appends the next page of a list. It returns that page instead if it is an error.
func (r *recorder) join(page *recorder) *recorder {
	if page.status != http.StatusOK {
		return page
	}
	items := bytes.TrimSpace(bytes.TrimPrefix(page.Bytes(), []byte("[")))
	if len(items) > len("]") {
		r.Truncate(bytes.LastIndexByte(r.Bytes(), ']'))
		if len(bytes.TrimSpace(r.Bytes())) > len("[") {
			r.WriteByte(',')
		}
		r.Write(items)
	}
	for _, key := range []string{api.HeaderNextToken, "X-Nomad-Nexttoken", "Content-Length", "Etag"} {
		r.header.Del(key)
		if strings.HasSuffix(key, "Nexttoken") && page.header.Get(key) != "" {
			r.header.Set(key, page.header.Get(key))
		}
	}
	return r
}
