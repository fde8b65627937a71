package consul

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Limits of a blocking query's wait, as in Consul.
const (
	defaultWait = 5 * time.Minute
	maxWait     = 10 * time.Minute
	// jitterDivisor sets the share of the wait that is added at random, so that clients do not return together.
	jitterDivisor = 16
)

// writeTimeout is how long a client has to read a response.
const writeTimeout = time.Minute

// httpError is an error response. As in Consul, its body is plain text.
type httpError struct {
	status int
	text   string
}

func errorf(status int, format string, args ...any) *httpError {
	return &httpError{status, fmt.Sprintf(format, args...)}
}

// ServeHTTP serves Consul's HTTP API.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, index, failure := s.respond(r)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout)) // not every writer has one
	h := w.Header()
	if index > 0 {
		var lastContact time.Duration
		o := s.outage.Load()
		if o != nil {
			lastContact = time.Since(o.since)
		}
		h.Set("X-Consul-Index", strconv.FormatUint(index, 10))
		h.Set("X-Consul-KnownLeader", strconv.FormatBool(o == nil))
		h.Set("X-Consul-LastContact", strconv.FormatInt(lastContact.Milliseconds(), 10))
	}
	switch {
	case failure != nil:
		if failure.status == http.StatusForbidden {
			h.Set("Connection", "close") // a client without access must not hold a connection
		}
		if failure.status == http.StatusTooManyRequests || failure.status == http.StatusServiceUnavailable {
			h.Set("Retry-After", "1")
		}
		http.Error(w, failure.text, failure.status)
	case body == nil:
		w.WriteHeader(http.StatusNotFound)
	default:
		h.Set("Content-Type", "application/json")
		h.Set("X-Content-Type-Options", "nosniff")
		enc := json.NewEncoder(w)
		if r.URL.Query().Has("pretty") {
			enc.SetIndent("", "    ")
		}
		_ = enc.Encode(body) // the client may have disconnected
	}
}

// respond returns the body and the index of the response to r. A nil body means that a key does not exist.
func (s *Server) respond(r *http.Request) (body any, index uint64, failure *httpError) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return nil, 0, errorf(http.StatusForbidden, "Permission denied: Drover's Consul catalog is read-only; "+
			"register services with a service block in a job")
	}
	c := httpClient(r)
	v, failure := s.authorize(r.Context(), c)
	if failure != nil {
		return nil, 0, failure
	}
	s.markUsed()
	e, arg := findEndpoint(r.URL.Path)
	if e == nil {
		return nil, 0, errorf(http.StatusNotFound, "Drover's Consul catalog does not serve %.200q; it serves the "+
			"catalog and the health of services", r.URL.Path)
	}
	q, failure := parseQuery(r.URL.RawQuery, arg, e.filterBy)
	if failure != nil {
		return nil, 0, failure
	}
	if e.index != nil {
		if v, failure = s.await(r.Context(), c, v, e, q); failure != nil {
			return nil, 0, failure
		}
		index = e.index(v, q)
	}
	body, err := e.body(s, v, q)
	if err != nil {
		return nil, 0, errorf(http.StatusInternalServerError, "%v", err)
	}
	if q.filter != nil && q.filter.err != nil {
		return nil, 0, errorf(http.StatusBadRequest, "cannot apply the filter: %v", q.filter.err)
	}
	return body, index, nil
}

// await blocks while the query's index is the one that the client has, and returns the view to respond from.
func (s *Server) await(ctx context.Context, c client, v *view, e *endpoint, q *query) (*view, *httpError) {
	wait, cancel := context.WithTimeout(ctx, q.wait+rand.N(q.wait/jitterDivisor+1))
	defer cancel()
	recheck := time.NewTicker(tokenTTL) // tokens expire and addresses change without a change to the catalog
	defer recheck.Stop()
	for e.index(v, q) == q.index && wait.Err() == nil {
		select {
		case <-v.replaced:
		case <-recheck.C:
		case <-wait.Done():
		case <-s.stopped:
			cancel()
		}
		var failure *httpError
		if v, failure = s.authorize(ctx, c); failure != nil {
			return nil, failure
		}
	}
	return v, nil
}

// query holds the parameters of a request.
type query struct {
	arg      string // the rest of the path, such as the name of a service
	index    uint64
	wait     time.Duration
	tags     []string
	passing  bool
	nodeMeta []string // key:value
	filter   *filter  // nil if there is none
}

// parseQuery parses the parameters that affect a response, and ignores all others.
func parseQuery(raw, arg string, filterBy any) (*query, *httpError) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, errorf(http.StatusBadRequest, "cannot parse the query: %v", err)
	}
	invalid := func(name, want string) *httpError {
		return errorf(http.StatusBadRequest, "invalid parameter %s=%.100q: expected %s", name, values.Get(name), want)
	}
	q := &query{arg: arg, tags: values["tag"], nodeMeta: values["node-meta"]}
	if q.index, err = strconv.ParseUint(cmp.Or(values.Get("index"), "0"), 10, 64); err != nil {
		return nil, invalid("index", "a non-negative integer")
	}
	if q.wait, err = time.ParseDuration(cmp.Or(values.Get("wait"), "0")); err != nil || q.wait < 0 {
		return nil, invalid("wait", `a duration such as "30s" or "5m"`)
	}
	q.wait = min(cmp.Or(q.wait, defaultWait), maxWait)
	if values.Has("passing") {
		if q.passing, err = strconv.ParseBool(cmp.Or(values.Get("passing"), "true")); err != nil {
			return nil, invalid("passing", "true or false")
		}
	}
	if text := values.Get("filter"); text != "" && filterBy != nil {
		if q.filter, err = newFilter(text, filterBy); err != nil {
			return nil, errorf(http.StatusBadRequest, "invalid filter: %.500s", err.Error())
		}
	}
	return q, nil
}
