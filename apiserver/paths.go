package apiserver

import (
	"net/http"
	"strings"
)

const jobPath = "/v1/job/"

// variablePaths returns the URL prefixes that are followed by a variable's path, longest first.
func variablePaths() []string {
	return []string{
		"/v1/vars/env-file/", "/v1/vars/compare/", "/v1/vars/history/", "/v1/vars/revert/", "/v1/vars/info/",
		"/v1/vars/patch/", "/v1/vars/env/", "/v1/var/",
	}
}

// jobSuffixes returns the path suffixes that can follow a job ID, such as "/plan".
func jobSuffixes(routes []route) []string {
	var suffixes []string
	for _, r := range routes {
		if tail, ok := strings.CutPrefix(r.Path, jobPath+"{id}"); ok && tail != "" {
			suffixes = append(suffixes, tail)
		}
	}
	return suffixes
}

// escapeNames lets a URL contain a job ID or variable path with unescaped slashes, as users type it:
// /v1/job/team/web/plan or /v1/var/app/db.
func escapeNames(r *http.Request, suffixes []string) *http.Request {
	id, ok := strings.CutPrefix(r.URL.EscapedPath(), jobPath)
	if !ok {
		for _, prefix := range variablePaths() {
			if path, found := strings.CutPrefix(r.URL.EscapedPath(), prefix); found {
				return withEscapedID(r, prefix, path, "")
			}
		}
		return r
	}
	rest := ""
	for _, tail := range suffixes {
		if cut, ends := strings.CutSuffix(id, tail); ends {
			id, rest = cut, tail
			break
		}
	}
	return withEscapedID(r, jobPath, id, rest)
}

// withEscapedID returns a copy of r in whose path the slashes of id are escaped.
func withEscapedID(r *http.Request, prefix, id, rest string) *http.Request {
	if !strings.Contains(id, "/") || strings.HasSuffix(id, "/") {
		return r
	}
	u := *r.URL
	u.RawPath = prefix + strings.ReplaceAll(id, "/", "%2F") + rest
	clone := r.WithContext(r.Context())
	clone.URL = &u
	return clone
}
