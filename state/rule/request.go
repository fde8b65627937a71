package rule

import (
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// request is an HTTP request as matchers see it. Expensive fields are computed on first use.
type request struct {
	*http.Request
	host  string // in lower case, without a port or a trailing dot
	path  string
	query url.Values
}

func newRequest(req *http.Request) *request {
	return &request{Request: req, host: normalizeHost(req.Host), path: matchPath(req.URL)}
}

// normalizeHost returns a host in lower case, without its port, brackets and trailing dot.
func normalizeHost(host string) string {
	colon := strings.LastIndexByte(host, ':')
	if colon > 0 && (host[colon-1] == ']' || strings.IndexByte(host, ':') == colon) {
		host = host[:colon]
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return stabletext.ToLower(strings.TrimSuffix(host, "."))
}

// matchPath returns the path that rules are matched against. It is decoded except for reserved characters, so %2F is
// not a separator, as in most programs.
func matchPath(u *url.URL) string {
	escaped := u.EscapedPath()
	if !strings.Contains(escaped, "%") {
		return escaped
	}
	const reserved = ":/?#[]@!$&'()*+,;=%"
	var b strings.Builder
	for i := 0; i < len(escaped); i++ {
		if escaped[i] != '%' || i+2 >= len(escaped) {
			b.WriteByte(escaped[i])
			continue
		}
		char, err := url.PathUnescape(escaped[i : i+3])
		if err != nil || strings.Contains(reserved, char) {
			char = stabletext.ToUpper(escaped[i : i+3])
		}
		b.WriteString(char)
		i += 2
	}
	return b.String()
}

func (r *request) queryValues(key string) []string {
	if r.query == nil {
		r.query = r.URL.Query()
	}
	return r.query[key]
}

// clientAddr returns the client's IP address, which is invalid if RemoteAddr cannot be parsed.
func (r *request) clientAddr() netip.Addr {
	addr, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		ip, _ := netip.ParseAddr(r.RemoteAddr)
		return ip.WithZone("").Unmap()
	}
	return addr.Addr().WithZone("").Unmap()
}
