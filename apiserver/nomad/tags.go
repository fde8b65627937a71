package nomad

import (
	"net/url"
	"strings"
)

// moveTagToQuery moves a job version's tag from Nomad's path, /v1/job/web/versions/stable/tag, to the query.
func moveTagToQuery(u *url.URL, q url.Values) {
	path, isTag := strings.CutSuffix(u.EscapedPath(), "/tag")
	at := strings.LastIndex(path, "/versions/")
	if !isTag || at < 0 || !strings.HasPrefix(path, "/v1/job/") {
		return
	}
	tag, err := url.PathUnescape(path[at+len("/versions/"):])
	if err != nil || strings.Contains(path[at+len("/versions/"):], "/") {
		return
	}
	q.Set("tag", tag)
	u.RawPath = path[:at] + "/tag"
	u.Path, _ = url.PathUnescape(u.RawPath) // a substring of a valid path
}
