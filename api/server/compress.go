package server

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/drover-io/drover/state"
)

const (
	// sharedLists is how many lists are kept, and maxShared the compressed bytes of one.
	sharedLists = 64
	maxShared   = 1 << 20
	// sharedFor bounds how long one is answered again: some items say how long ago something was.
	sharedFor = 10 * time.Second
	// worthZipping is the size from which an answer is compressed.
	worthZipping = 2 << 10
)

// shared are the lists that browsers look at: each is made and compressed once for all who ask the same, until
// something changes in it.
type shared struct {
	mu    sync.Mutex
	lists *lru.Cache[string, *sharedList]
}

// sharedList is one list, made by whoever asks first; the others wait for that.
type sharedList struct {
	mu    sync.Mutex
	out   *encoded
	until time.Time

	nextToken, total string
}

func newShared() *shared {
	lists, _ := lru.New[string, *sharedList](sharedLists) // fails for sizes below 1
	return &shared{lists: lists}
}

func (s *shared) of(key string) *sharedList {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, ok := s.lists.Get(key)
	if !ok {
		l = &sharedList{}
		s.lists.Add(key, l)
	}
	return l
}

// readShared is read for lists, where the reader takes compressed answers.
func readShared[T any](fn func(c *call, snap *state.Snapshot) (T, error), watch func(c *call) watchFor) handler {
	return answer(func(c *call) (*encoded, error) {
		if _, err := c.snapshot(watch); err != nil { // waits for what a blocking read waits for
			return nil, err
		}
		l := c.s.shared.of(c.sharedKey())
		l.mu.Lock()
		defer l.mu.Unlock()
		snap := c.s.b.State.Snapshot()
		c.index = snap.Index()
		if l.out != nil && time.Now().Before(l.until) && l.out.holds(snap, watch(c).changed) {
			c.nextToken, c.total = l.nextToken, l.total
			return l.out, nil
		}
		l.out = nil
		v, err := fn(c, snap)
		if err != nil {
			return nil, err
		}
		out, err := encode(v, c.opts.pretty)
		if err != nil {
			return nil, err
		}
		out.tag, out.index, out.generation = entityTag(out.data), snap.Index(), snap.Generation()
		out.data, out.zipped = zip(out.data), true
		if len(out.data) <= maxShared {
			l.out, l.nextToken, l.total, l.until = out, c.nextToken, c.total, time.Now().Add(sharedFor)
		}
		return out, nil
	})
}

// sharedKey is the same for requests with the same answer.
func (c *call) sharedKey() string {
	q := url.Values{}
	for name, values := range c.query {
		switch name {
		case "index", "wait", "stale", "consistent", "region":
		default:
			q[name] = values
		}
	}
	return c.rt.Name + "\x00" + c.id() + "\x00" + q.Encode()
}

// takesZip reports whether the reader takes compressed answers.
func (c *call) takesZip() bool {
	for _, list := range c.r.Header.Values("Accept-Encoding") {
		for one := range strings.SplitSeq(list, ",") {
			name, weight, _ := strings.Cut(strings.TrimSpace(one), ";")
			if name == "gzip" && strings.ReplaceAll(weight, " ", "") != "q=0" {
				return true
			}
		}
	}
	return false
}

// compress makes an answer as small as its reader takes it.
func (c *call) compress(e *encoded, h http.Header) []byte {
	if e.zipped || len(e.data) >= worthZipping {
		h.Add("Vary", "Accept-Encoding")
	}
	if !e.zipped && (len(e.data) < worthZipping || !c.takesZip()) {
		return e.data
	}
	h.Set("Content-Encoding", "gzip")
	if e.zipped {
		return e.data
	}
	return zip(e.data)
}

// zip compresses fast rather than well: lists shrink to a tenth even so.
func zip(data []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // fails for unknown levels
	_, _ = w.Write(data)                            // a buffer takes everything
	_ = w.Close()
	return b.Bytes()
}
