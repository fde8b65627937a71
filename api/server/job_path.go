package server

import (
	"net/http"
	"strings"
)

const jobPath = "/v1/job/"

// variablePaths begin paths that end with that of a variable, the longer ones first.
func variablePaths() []string { return []string{"/v1/vars/history/", "/v1/vars/revert/", "/v1/var/"} }

// jobTails are what may follow the ID of a job in a path: "/plan".
func jobTails(routes []route) []string {
	var tails []string
	for _, r := range routes {
		if tail, ok := strings.CutPrefix(r.Path, jobPath+"{id}"); ok && tail != "" {
			tails = append(tails, tail)
		}
	}
	return tails
}

// wholeJob lets a job or a variable whose name has slashes be asked for without escapes, as people write it by hand:
// /v1/job/team/web/plan, /v1/var/app/db.
func wholeJob(r *http.Request, tails []string) *http.Request {
	id, ok := strings.CutPrefix(r.URL.EscapedPath(), jobPath)
	if !ok {
		for _, begin := range variablePaths() {
			if path, found := strings.CutPrefix(r.URL.EscapedPath(), begin); found {
				return escaped(r, begin, path, "")
			}
		}
		return r
	}
	rest := ""
	for _, tail := range tails {
		if cut, ends := strings.CutSuffix(id, tail); ends {
			id, rest = cut, tail
			break
		}
	}
	return escaped(r, jobPath, id, rest)
}

// escaped is the request with a name's slashes escaped.
func escaped(r *http.Request, begin, id, rest string) *http.Request {
	if !strings.Contains(id, "/") || strings.HasSuffix(id, "/") {
		return r
	}
	u := *r.URL
	u.RawPath = begin + strings.ReplaceAll(id, "/", "%2F") + rest
	whole := r.WithContext(r.Context())
	whole.URL = &u
	return whole
}
