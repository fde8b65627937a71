package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// call holds the state of one request.
type call struct {
	s      *Server
	rt     *route
	r      *http.Request
	w      *responseWriter
	ctx    context.Context
	caller Caller
	grant  grant // the caller's permissions, if this agent authorized the request
	query  url.Values
	opts   options
	in     *deadlineBody // the streaming request body; nil if the route has none
	body   []byte        // the whole body, unless the route is a stream
	start  time.Time

	sender         sender
	slots          *limit.Pool // of the route, on this listener
	slot, nodeSlot limit.Claim
	memory         *overload.Reservation // nil if the request needs none, or a middleware layer holds it

	leaveGate     func()                  // releases the slot taken by awaitTurn; nil if none is held
	releaseUpload func()                  // releases the slot taken by awaitUpload; nil if none is held
	revoke        context.CancelCauseFunc // cancels the request
	early         *earlySocket            // nil unless the token arrives as the first WebSocket message

	plugins   map[string]*state.CSIPlugin // see csiPlugins
	pluginsOf *state.Snapshot

	audited   bool   // the request has an audit entry, or is a dry run
	requestID string // set for writes
	index     uint64 // index of the state that was read, or of the write
	nextToken string
	total     string // number of items in the whole list; "" if not counted

	outage string // why a log is read from a copy; see orLogCopy

	previewed *state.Snapshot // set while jobs are checked against namespaces that are not stored
}

// options holds the query parameters that many routes share.
type options struct {
	namespace  string
	prefix     string
	perPage    int
	nextToken  string
	filter     string
	sort       string
	reverse    bool
	index      uint64
	wait       time.Duration
	stale      bool
	consistent bool
	pretty     bool
	resources  bool // include each task's resources in allocation lists
}

// id returns the {id} path parameter.
func (c *call) id() string { return c.r.PathValue("id") }

// forwarded reports whether another agent forwarded the request. Such a request is not forwarded again.
func (c *call) forwarded() bool { return c.caller.Via != "" }

// repeatable reports whether the request is safe to send twice.
func (c *call) repeatable() bool {
	return c.rt.Retry || c.rt.Name == "operator.raft.transfer-leadership" && hasTransferTarget(c)
}

// parseQuery parses the query parameters. It rejects unknown ones, so that a misspelled filter does not go unnoticed.
func (c *call) parseQuery() error {
	values, err := url.ParseQuery(c.r.URL.RawQuery)
	if err != nil {
		return api.NewError(api.CodeInvalid, "", "cannot parse the query: %s", err)
	}
	known := c.rt.parameters
	for name := range values {
		if slices.Contains(known, name) {
			continue
		}
		if ignored, refused := c.ignores(nomadParameters(), name, values.Get(name)); refused != nil {
			return refused
		} else if !ignored {
			return api.NewError(api.CodeInvalid, listing.DidYouMean(wording.Nearest(name, known)),
				"%s %s has no parameter %q", c.rt.Method, c.rt.Path, name)
		}
		delete(values, name)
	}
	c.query = values
	p := parser{values: values}
	c.opts = options{
		namespace: cmp.Or(values.Get("namespace"), api.DefaultNamespace), prefix: values.Get("prefix"),
		nextToken: values.Get("next_token"), filter: values.Get("filter"), sort: values.Get("sort"),
		reverse: p.flag("reverse"), index: p.uint("index"), wait: p.duration("wait", api.DefaultWait),
		stale: p.flag("stale"), consistent: p.flag("consistent"), pretty: p.flag("pretty"),
		resources: p.flag("resources"),
		perPage:   int(min(p.uint("per_page"), api.MaxPage)),
	}
	if c.opts.perPage == 0 {
		c.opts.perPage = api.MaxPage
	}
	c.opts.wait = min(max(c.opts.wait, api.MinWait), api.MaxWait)
	if p.err != nil {
		return p.err
	}
	return c.checkOptions()
}

func (c *call) checkOptions() error {
	if c.opts.stale && c.opts.consistent {
		return api.NewError(api.CodeInvalid, "use one of them",
			"the parameters stale and consistent are mutually exclusive")
	}
	if region, own := c.query.Get("region"), c.s.self().Region; region != "" && region != own {
		return otherRegion(own, region)
	}
	if c.opts.namespace == api.AllNamespaces && !c.rt.List && !c.rt.AnyNamespace {
		return api.NewError(api.CodeInvalid, "specify a single namespace",
			"only lists accept the namespace %q", api.AllNamespaces)
	}
	return nil
}

// waitLeft returns the remaining wait time of a blocking query. It does not reset when the query moves to another
// leader.
func (c *call) waitLeft() time.Duration {
	return max(c.opts.wait-time.Since(c.start), 0)
}

// parser parses query parameters and records the first error.
type parser struct {
	values url.Values
	err    error
}

func (p *parser) fail(name, want string) {
	if p.err == nil {
		p.err = api.NewError(api.CodeInvalid, "", "invalid parameter %s=%q: expected %s", name, p.values.Get(name),
			want)
	}
}

// flag parses a boolean parameter. Both "?name" and "?name=true" are true.
func (p *parser) flag(name string) bool { return p.flagOr(name, false) }

func (p *parser) flagOr(name string, absent bool) bool {
	if !p.values.Has(name) {
		return absent
	}
	value, err := strconv.ParseBool(cmp.Or(p.values.Get(name), "true"))
	if err != nil {
		p.fail(name, "true or false")
	}
	return value
}

func (p *parser) uint(name string) uint64 {
	v := p.values.Get(name)
	if v == "" {
		return 0
	}
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil {
		p.fail(name, "a non-negative integer")
	}
	return n
}

// duration parses a duration such as "30s" or "5m". A plain number means seconds.
func (p *parser) duration(name string, absent time.Duration) time.Duration {
	v := p.values.Get(name)
	if v == "" {
		return absent
	}
	if n, err := strconv.ParseUint(v, 10, 32); err == nil {
		return time.Duration(n) * time.Second
	}
	d, err := time.ParseDuration(v)
	if err != nil || d < 0 {
		p.fail(name, `a duration such as "30s" or "5m"`)
		return absent
	}
	return d
}

// oneOf parses a parameter that must be one of choices. The first choice is the default.
func (p *parser) oneOf(name string, choices ...string) string {
	v := cmp.Or(p.values.Get(name), choices[0])
	if !slices.Contains(choices, v) {
		p.fail(name, "one of "+quoted(choices))
	}
	return v
}

func quoted(words []string) string {
	s := ""
	for i, w := range words {
		if i > 0 {
			s += ", "
		}
		s += strconv.Quote(w)
	}
	return s
}

// readRequestID reads the request ID of a write from its header, or generates one.
func (c *call) readRequestID() error {
	if !c.rt.Write {
		return nil
	}
	id := cmp.Or(c.r.Header.Get(api.HeaderRequestID), c.query.Get("idempotency_token"))
	if id == "" {
		c.requestID = api.NewRequestID()
		return nil
	}
	if len(id) > api.MaxRequestID {
		return api.NewError(api.CodeInvalid, "",
			"the request ID has %d bytes, the limit is %d", len(id), api.MaxRequestID)
	}
	for _, b := range []byte(id) {
		if b <= ' ' || b > '~' {
			return api.NewError(api.CodeInvalid, "", "the request ID %q must be printable ASCII without spaces", id)
		}
	}
	c.requestID = id
	return nil
}

// command returns a command to suggest for an object in the request's namespace, in backquotes.
func (c *call) command(verb, name string) string {
	return wording.InlineCommand(verb, c.opts.namespace, name)
}

// propose commits a command and records its index in c.
func propose[T any](c *call, cmd state.Command) (T, error) {
	var zero T
	if err := c.admit(cmd); err != nil {
		return zero, err
	}

	release, err := c.admitRoutes(cmd)
	defer release()
	if err != nil {
		return zero, err
	}

	c.audited = true
	value, index, err := c.s.b.Writer.Propose(c.ctx, c.withActor(cmd))
	if err != nil {
		return zero, err
	}
	if err, ok := value.(error); ok {
		return zero, err
	}
	c.index = index
	c.trustCreatedNamespaces(cmd, index)
	if v, ok := value.(T); ok {
		return v, nil
	}
	return zero, fmt.Errorf("propose %T: unexpected result type %T", cmd, value)
}

// commit proposes a command whose response has no content besides the index.
func (c *call) commit(cmd state.Command) (*api.WriteResponse, error) {
	value, err := propose[any](c, cmd)
	if err != nil {
		return nil, err
	}
	if done, ok := value.(state.Done); ok && done.Index > 0 {
		c.index = done.Index // index of the first attempt
	}
	return &api.WriteResponse{Index: c.index, RequestID: c.requestID}, nil
}
