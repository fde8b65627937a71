package failover

import (
	"net/http"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// policy is what may be done with a request when its server fails.
type policy struct {
	write      bool // it may change something, as an exec does
	repeatable bool // sending it twice has the effect of sending it once
	rewindable bool // its body can be sent again
	resumable  bool // its caller can continue at another server after the response has begun
}

// policyOf decides by the table of routes. A path that is not in the table is repeated only if it is read.
func policyOf(routes []api.Route, req *http.Request) policy {
	read := (req.Method == http.MethodGet || req.Method == http.MethodHead) && req.Header.Get("Upgrade") == ""
	p := policy{write: !read, repeatable: read, resumable: true, rewindable: rewindable(req)}
	known, retry := false, true
	for i := range routes {
		r := &routes[i]
		if !slices.Contains(r.Methods(), req.Method) || !matches(r.Path, req.URL.EscapedPath()) {
			continue
		}
		known = true
		retry = retry && r.Retry && !r.Upgrade && (!r.Write || req.Header.Get(api.HeaderRequestID) != "")
		if r.Stream && !slices.Contains([]string{"alloc.logs", "job.logs", "event.stream"}, r.Name) {
			p.resumable = false
		}
	}
	p.repeatable = p.repeatable || known && retry
	return p
}

func rewindable(req *http.Request) bool {
	return req.Body == nil || req.Body == http.NoBody || req.GetBody != nil
}

// allowsAnother reports whether a request may be sent again after an attempt that failed.
func (p policy) allowsAnother(failed attempt) bool {
	return p.rewindable && (p.repeatable || !failed.applied)
}

// matches reports whether a path fits a pattern of http.ServeMux.
func matches(pattern, path string) bool {
	want := strings.Split(pattern, "/")
	have := strings.Split(path, "/")
	for i, segment := range want {
		switch {
		case i >= len(have):
			return false
		case strings.HasSuffix(segment, "...}"):
			return true
		case segment != have[i] && !strings.HasPrefix(segment, "{"):
			return false
		}
	}
	return len(want) == len(have)
}
