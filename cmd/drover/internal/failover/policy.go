package failover

import (
	"net/http"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// policy describes how a request may be retried when its server fails.
type policy struct {
	write      bool // the request may have side effects; this includes exec
	idempotent bool // sending the request twice has the same effect as sending it once
	rewindable bool // the body can be sent again
	resumable  bool // the caller can resume at another server after the response has started
}

// policyOf returns the retry policy for req according to the route table. A request for an unknown path is idempotent
// only if it is a read.
func policyOf(routes []api.Route, req *http.Request) policy {
	read := (req.Method == http.MethodGet || req.Method == http.MethodHead) && req.Header.Get("Upgrade") == ""
	p := policy{write: !read, idempotent: read, resumable: true, rewindable: rewindable(req)}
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
	p.idempotent = p.idempotent || known && retry
	return p
}

func rewindable(req *http.Request) bool {
	return req.Body == nil || req.Body == http.NoBody || req.GetBody != nil
}

// allowsRetry reports whether the request may be sent again after the failed attempt.
func (p policy) allowsRetry(failed attempt) bool {
	return p.rewindable && (p.idempotent || !failed.maybeApplied)
}

// matches reports whether path matches an http.ServeMux pattern.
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
