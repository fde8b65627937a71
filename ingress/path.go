package ingress

import (
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

const (
	// delimiters may appear in a path both literally and encoded, and a service may distinguish the two forms.
	delimiters = "/:@!$&'()*+,;=[]"
	upperHex   = "0123456789ABCDEF"
)

var (
	errTarget       = errors.New("the request target is not a path that starts with /")
	errHiddenParent = errors.New(`the path has a ".." segment next to an encoded slash, a backslash or a semicolon`)
)

// NormalizeURL puts the path of a request in normal form: unreserved characters are decoded, characters that a path
// cannot contain are encoded, and empty, "." and ".." segments are resolved. Other escapes, such as %2F, are unchanged.
// It returns an error if the request must be rejected.
func NormalizeURL(u *url.URL) error {
	// EscapedPath would decode every %2F in a path that also has a character such as "|".
	raw := u.RawPath
	if raw == "" {
		raw = u.EscapedPath()
	}
	if u.Opaque != "" || raw != "" && raw[0] != '/' {
		return errTarget
	}
	path := clean(normalizeEscapes(raw))
	if _, err := variants(path); err != nil {
		return err
	}
	u.User = nil
	SetPath(u, path)
	return nil
}

// SetPath sets the path of u to an escaped path in normal form.
func SetPath(u *url.URL, path string) {
	u.Path, _ = url.PathUnescape(path) // the normal form has only valid escapes
	u.RawPath = path
}

func unreserved(c byte) bool {
	return alphanumeric(c) || c == '-' || c == '.' || c == '_' || c == '~'
}

func alphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

func delimiter(c byte) bool { return strings.IndexByte(delimiters, c) >= 0 }

// nextByte decodes the first byte of a non-empty escaped path, and returns its encoded length: 1 or 3.
func nextByte(path string) (c byte, size int) {
	if path[0] == '%' && len(path) >= 3 {
		if n, err := strconv.ParseUint(path[1:3], 16, 8); err == nil {
			return byte(n), 3
		}
	}
	return path[0], 1
}

// normalizeEscapes decodes unreserved characters and encodes the bytes that a path cannot contain.
func normalizeEscapes(path string) string {
	out := make([]byte, 0, len(path))
	for path != "" {
		c, size := nextByte(path)
		switch {
		case unreserved(c):
			out = append(out, c)
		case size > 1 || delimiter(c):
			out = append(out, path[:size]...)
		default:
			out = append(out, '%', upperHex[c>>4], upperHex[c&0xf])
		}
		path = path[size:]
	}
	return string(out)
}

// clean resolves empty, "." and ".." segments. Unlike path.Clean, it keeps a trailing slash.
func clean(path string) string {
	if strings.HasPrefix(path, "/") && !strings.Contains(path, "//") && !strings.Contains(path, "/.") {
		return path
	}
	var segments []string
	directory := false
	for segment := range strings.SplitSeq(path, "/") {
		directory = segment == "" || segment == "." || segment == ".."
		if !directory {
			segments = append(segments, segment)
		} else if segment == ".." && len(segments) > 0 {
			segments = segments[:len(segments)-1]
		}
	}
	if directory {
		segments = append(segments, "")
	}
	return "/" + strings.Join(segments, "/")
}

func hasParent(path string) bool { return strings.Contains(path+"/", "/../") }

// variants returns the other paths that a service may interpret a normalized path as. Services decode delimiters
// (nginx), treat a backslash as a slash (IIS) or drop path parameters (Tomcat), and a chain of services can do so in
// any order.
//
// It returns an error if that uncovers a ".." segment, because services disagree on what such a segment removes.
func variants(path string) ([]string, error) {
	if !strings.ContainsAny(path, "%;") {
		return nil, nil
	}
	all := []string{path}
	for i := 0; i < len(all); i++ {
		for _, interpret := range []func(string) string{decodeDelimiters, decodeBackslashes, dropParameters} {
			other := interpret(all[i])
			if hasParent(other) {
				return nil, errHiddenParent
			}
			if other = clean(other); !slices.Contains(all, other) {
				all = append(all, other)
			}
		}
	}
	return all[1:], nil
}

func decodeDelimiters(path string) string {
	out := make([]byte, 0, len(path))
	for path != "" {
		c, size := nextByte(path)
		if delimiter(c) {
			out = append(out, c)
		} else {
			out = append(out, path[:size]...)
		}
		path = path[size:]
	}
	return string(out)
}

func decodeBackslashes(path string) string {
	return strings.ReplaceAll(strings.ReplaceAll(path, "%5C", "/"), "%5c", "/")
}

func dropParameters(path string) string {
	if !strings.Contains(path, ";") {
		return path
	}
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		segments[i], _, _ = strings.Cut(segment, ";")
	}
	return strings.Join(segments, "/")
}
