package ingress

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

var errRewrittenParent = errors.New(`the path has a ".." segment after the route has rewritten it`)

// Rewrite is a middleware that changes the path.
type Rewrite struct {
	// Header is the request header that reports the change to the service, or "" if there is none.
	Header string

	apply       func(path string) (to, header string, applies bool)
	fits        func(path string) bool // reports whether the result is short enough; nil if it always is
	allowParent bool                   // the middleware's configuration itself contains ".."
}

// NewRewrite returns the rewrite of a middleware, or nil if the middleware does not change the path.
func NewRewrite(m *state.Middleware) (*Rewrite, error) {
	switch {
	case len(m.StripPrefix) > 0:
		return &Rewrite{Header: "X-Forwarded-Prefix", apply: func(path string) (string, string, bool) {
			for _, prefix := range m.StripPrefix {
				if rest, ok := cutPrefix(path, prefix); ok {
					return rest, prefix, true
				}
			}
			return "", "", false
		}}, nil
	case len(m.StripPrefixRegex) > 0:
		return stripPattern(m.StripPrefixRegex)
	case m.AddPrefix != "":
		prefix := (&url.URL{Path: m.AddPrefix}).EscapedPath()
		return &Rewrite{allowParent: hasParent(prefix), apply: func(path string) (string, string, bool) {
			return prefix + path, "", true
		}}, nil
	case m.ReplacePath != nil:
		r := m.ReplacePath
		expr, err := rule.Regexp(r.Regex)
		if err != nil {
			return nil, fmt.Errorf("has an invalid path pattern %q: %w", r.Regex, err)
		}
		fits := func(path string) bool { return rule.CanReplace(expr, path, r.Replacement) }
		return &Rewrite{Header: "X-Replaced-Path", allowParent: hasParent(r.Replacement), fits: fits,
			apply: func(path string) (string, string, bool) {
				if !fits(path) {
					return path, "", false // Apply rejects it
				}
				return expr.ReplaceAllString(path, r.Replacement), path, expr.MatchString(path)
			}}, nil
	}
	return nil, nil
}

// stripPattern returns a rewrite that removes the first prefix which matches one of the patterns.
func stripPattern(patterns []string) (*Rewrite, error) {
	var all []*regexp.Regexp
	for _, text := range patterns {
		expr, err := rule.Regexp(text)
		if err != nil {
			return nil, fmt.Errorf("has an invalid prefix pattern %q: %w", text, err)
		}
		all = append(all, expr)
	}
	return &Rewrite{Header: "X-Forwarded-Prefix", apply: func(path string) (string, string, bool) {
		for _, expr := range all {
			if at := expr.FindStringIndex(path); at != nil && at[0] == 0 && at[1] > 0 {
				return path[at[1]:], path[:at[1]], true
			}
		}
		return "", "", false
	}}, nil
}

// cutPrefix removes a prefix from an escaped path. An encoded slash does not match a slash.
func cutPrefix(path, prefix string) (rest string, found bool) {
	if rest, found = strings.CutPrefix(path, prefix); found && !strings.Contains(prefix, "%") {
		return rest, true
	}
	for i := range len(prefix) {
		if path == "" {
			return "", false
		}
		c, size := nextByte(path)
		if c != prefix[i] || c == '/' && size > 1 {
			return "", false
		}
		path = path[size:]
	}
	return path, true
}

// Apply rewrites a normalized path and normalizes the result. header is the value for r.Header, or "" if the rewrite
// does not apply. It returns an error if the request must be rejected.
func (r *Rewrite) Apply(path string) (to, header string, err error) {
	raw, header, applies := r.unresolved(path)
	if !applies && r.fits != nil && !r.fits(path) {
		return "", "", errors.New("the path is too long after the route has rewritten it")
	}
	if !applies {
		return path, "", nil
	}
	// Replacing "/img" by "/static/" must not turn "/img../secret" into "/secret".
	if !r.allowParent && hasParent(strings.TrimPrefix(raw, "/..")) {
		return "", "", errRewrittenParent
	}
	to = clean(raw)
	if _, err := variants(to); err != nil {
		return "", "", err
	}
	return to, header, nil
}

// unresolved returns the rewritten path before its segments are resolved.
func (r *Rewrite) unresolved(path string) (raw, header string, applies bool) {
	raw, header, applies = r.apply(path)
	return "/" + strings.TrimLeft(normalizeEscapes(raw), "/"), header, applies
}

// splitAt returns the path with a slash where a rewrite has started a new segment inside one of its segments. Stripping
// "/api" gives the same result for "/apiadmin" as for "/api/admin".
func splitAt(path, rewritten string) (string, bool) {
	i, j := len(path), len(rewritten)
	for i > 0 && j > 0 && path[i-1] == rewritten[j-1] {
		i, j = i-1, j-1
	}
	if i == 0 || i == len(path) || path[i] == '/' || j == 0 || rewritten[j-1] != '/' {
		return "", false
	}
	return path[:i] + clean("/"+path[i:]), true
}
