package apiserver

import (
	"encoding/json"
	"net/url"
	"strconv"
	"time"

	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/state"
)

const (
	// maxCachedObjects limits the number of cached objects, and maxCachedObjectSize the size of each in bytes.
	maxCachedObjects    = 1024
	maxCachedObjectSize = 16 << 10
	// maxCachedLists limits the number of cached lists, and maxCachedListSize the compressed size of each in bytes.
	maxCachedLists    = 64
	maxCachedListSize = 1 << 20
	// listLifetime limits how long a list is cached, because some items contain an age.
	listLifetime = 10 * time.Second
	// throttleFactor is the lifetime of a response of readThrottled, as a multiple of the time it took to build. Open
	// UI pages therefore use at most a twentieth of a core.
	throttleFactor = 20
)

// responseCache holds recent responses. Each kind of response has a separate capacity, so that none evicts another.
type responseCache struct {
	objects  *overload.Cache[objectKey, *encoded]
	lists    *overload.Cache[string, *encoded]
	overview *overload.Cache[struct{}, cachedOverview]
	problems *overload.Cache[string, namespaceProblems]
}

// objectKey identifies a request for a single object.
type objectKey struct {
	route, namespace, id string
	hides                bool // see call.mayHide
}

func newResponseCache() responseCache {
	return responseCache{
		objects:  overload.NewCache[objectKey, *encoded](maxCachedObjects),
		lists:    overload.NewCache[string, *encoded](maxCachedLists),
		overview: overload.NewCache[struct{}, cachedOverview](1),
		problems: overload.NewCache[string, namespaceProblems](maxCachedNamespaces),
	}
}

// encoded is a response body that is ready to send.
type encoded struct {
	data    []byte // JSON with a trailing newline
	gzipped bool   // data is compressed
	etag    string // "" if not computed yet

	index, generation uint64 // of the state that the response was built from
	nextToken, total  string // paging headers of a cached list
}

// encode encodes v as JSON, indented if pretty is set.
func encode(v any, pretty bool) (*encoded, error) {
	marshal := json.Marshal
	if pretty {
		marshal = func(v any) ([]byte, error) { return json.MarshalIndent(v, "", "  ") }
	}
	data, err := marshal(v)
	return &encoded{data: append(data, '\n')}, err
}

// buildResponse calls fn and encodes its result for caching.
func buildResponse[T any](
	c *call, snap *state.Snapshot, fn func(c *call, snap *state.Snapshot) (T, error),
) (*encoded, error) {
	v, err := fn(c, snap)
	if err != nil {
		return nil, err
	}
	out, err := encode(shown(c, v), c.opts.pretty)
	if err != nil {
		return nil, err
	}
	out.etag = entityTag(out.data)
	out.index, out.generation = snap.Index(), snap.Generation()
	out.nextToken, out.total = c.nextToken, c.total
	return out, nil
}

// buildGzipped is like buildResponse, but also compresses the response.
func buildGzipped[T any](
	c *call, snap *state.Snapshot, fn func(c *call, snap *state.Snapshot) (T, error),
) (*encoded, error) {
	out, err := buildResponse(c, snap, fn)
	if err != nil {
		return nil, err
	}
	out.data, out.gzipped = gzipBytes(out.data), true
	return out, nil
}

// validAt reports whether the response is still correct in snap.
func (e *encoded) validAt(snap *state.Snapshot, changed func(snap *state.Snapshot, since uint64) bool) bool {
	tracked := e.index >= snap.DirtyFloor() && e.index <= snap.Index() // changes below the floor are not tracked
	return tracked && e.generation == snap.Generation() && !changed(snap, e.index)
}

// readCachedObject is like read, for a single object that many clients poll. The encoded response is reused until
// watch reports a change, so fn must depend only on what watch covers.
func readCachedObject[T any](fn func(c *call, snap *state.Snapshot) (T, error), watch func(c *call) watchFor) handler {
	return respond(func(c *call) (any, error) {
		snap, err := c.snapshot(watch)
		if err != nil {
			return nil, err
		}
		c.index = snap.Index()
		if c.opts.pretty || !c.sharesResponses() {
			return fn(c, snap)
		}
		key := objectKey{c.rt.Name, c.opts.namespace, c.id(), c.mayHide()}
		return c.s.cache.objects.Get(key, overload.CachePolicy[*encoded]{
			Build: func() (*encoded, error) { return buildResponse(c, snap, fn) },
			Valid: func(e *encoded, _ bool) bool { return e.validAt(snap, watch(c).changed) },
			Admit: func(e *encoded) bool { return len(e.data) <= maxCachedObjectSize },
		})
	})
}

// readCachedList is like read, for a list whose client accepts gzip. The list is built and compressed once for all
// identical requests, until it changes.
func readCachedList[T any](fn func(c *call, snap *state.Snapshot) (T, error), watch func(c *call) watchFor) handler {
	return respond(func(c *call) (*encoded, error) {
		if _, err := c.snapshot(watch); err != nil { // a blocking query waits here
			return nil, err
		}
		// The state may advance while this request waits for another one to build the list.
		latest := func() *state.Snapshot {
			snap := c.s.b.State.Snapshot()
			c.index = snap.Index()
			return snap
		}
		out, err := c.s.cache.lists.Get(c.listKey(), overload.CachePolicy[*encoded]{
			Build:    func() (*encoded, error) { return buildGzipped(c, latest(), fn) },
			Valid:    func(e *encoded, expired bool) bool { return !expired && e.validAt(latest(), watch(c).changed) },
			Lifetime: func(time.Duration) time.Duration { return listLifetime },
			Admit:    func(e *encoded) bool { return len(e.data) <= maxCachedListSize },
			Coalesce: true,
		})
		if err != nil {
			return nil, err
		}
		c.nextToken, c.total = out.nextToken, out.total
		return out, nil
	})
}

// listKey returns a cache key that is equal for list requests with the same response.
func (c *call) listKey() string {
	q := url.Values{}
	for name, values := range c.query {
		switch name {
		case "index", "wait", "stale", "consistent", "region":
		default:
			q[name] = values
		}
	}
	return c.rt.Name + "\x00" + c.id() + "\x00" + q.Encode() + "\x00" + strconv.FormatBool(c.mayHide())
}

// readThrottled is like read, for a response that is built from the whole state. Stale reads share one compressed
// response, which is rebuilt only when the state has changed and its lifetime has passed.
func readThrottled[T any](fn func(c *call, snap *state.Snapshot) (T, error)) handler {
	last := overload.NewCache[struct{}, *encoded](1)
	return respond(func(c *call) (any, error) {
		snap, err := c.snapshot(nil)
		if err != nil {
			return nil, err
		}
		c.index = snap.Index()
		if !c.acceptsStaleGzip() || !c.canSeeAll() {
			return fn(c, snap)
		}
		out, err := last.Get(struct{}{}, overload.CachePolicy[*encoded]{
			Build:    func() (*encoded, error) { return buildGzipped(c, snap, fn) },
			Valid:    func(e *encoded, expired bool) bool { return !expired || e.index >= snap.Index() },
			Lifetime: func(buildTime time.Duration) time.Duration { return throttleFactor * buildTime },
			Coalesce: true,
		})
		if err != nil {
			return nil, err
		}
		c.index = out.index
		return out, nil
	})
}

// acceptsStaleGzip reports whether the request accepts a stale, compact and compressed response, as the UI's do.
func (c *call) acceptsStaleGzip() bool { return c.opts.stale && !c.opts.pretty && c.acceptsGzip() }
