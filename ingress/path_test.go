package ingress

import (
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

const rejected = "rejected"

var targets = map[string]string{
	"/":                          "/",
	"//admin":                    "/admin",
	"///a//b//":                  "/a/b/",
	"/a/./b/../c":                "/a/c",
	"/a/b/..":                    "/a/",
	"/../../a":                   "/a",
	"/a/%2e%2E/b/.%2e/c":         "/c",
	"/%61dmin/%7Eann":            "/admin/~ann",
	"/.well-known/.../a..b":      "/.well-known/.../a..b",
	"/a%2Fb%2fc":                 "/a%2Fb%2fc",
	"/queues/%2F/.hidden":        "/queues/%2F/.hidden",
	"/a%2Fb/../c%2Fd":            "/c%2Fd",
	"/keys/a%2Fb|c":              "/keys/a%2Fb%7Cc",
	`/a\b`:                       "/a%5Cb",
	"/ä%20%C3%A4":                "/%C3%A4%20%C3%A4",
	"/%252e%252e/a":              "/%252e%252e/a",
	"/a;v=1/@b:c,%40":            "/a;v=1/@b:c,%40",
	"http://a.example":           "/",
	"http://u:p@a.example//b/./": "/b/",
	"http:admin":                 rejected,
	"*":                          rejected,
	"/a%2F..%2Fb":                rejected,
	"/a/%2e%2e%2fb":              rejected,
	`/a/..\b`:                    rejected,
	"/a/..;/b":                   rejected,
	"/a/..%3Bx/b":                rejected,
}

func TestNormalizeURL(t *testing.T) {
	for target, want := range targets {
		u, err := url.ParseRequestURI(target)
		if err != nil {
			t.Fatal(err)
		}
		got := rejected
		if NormalizeURL(u) == nil {
			got = u.EscapedPath()
		}
		if got != want || u.User != nil {
			t.Errorf("%s: got %s (user %v), want %s", target, got, u.User, want)
		}
	}
}

func TestRewrite(t *testing.T) {
	strip := func(prefix string) state.Middleware { return state.Middleware{StripPrefix: []string{prefix}} }
	replace := func(regex, by string) state.Middleware {
		return state.Middleware{ReplacePath: &state.RouteReplace{Regex: regex, Replacement: by}}
	}
	for _, c := range []struct {
		m          state.Middleware
		path, want string
	}{
		{strip("/api"), "/api../admin", "/admin"},
		{strip("/api"), "/api./admin", "/admin"},
		{strip("/api"), "/api..%2Fadmin", rejected},
		{strip("/a/b"), "/a%2Fb/c", "/a%2Fb/c"},
		{strip("/ä"), "/%C3%A4/a%2Fb", "/a%2Fb"},
		{state.Middleware{AddPrefix: "/a b/"}, "/c%2Fd", "/a%20b/c%2Fd"},
		{replace("^/old(.*)", "/new/$1"), "/old/a", "/new/a"},
		{replace("^/old(.*)", "/new/$1"), "/old../secret", rejected},
		{replace("^/old/(.*)", "/new/x/../$1"), "/old/a", "/new/a"},
		{replace("^/(.*)x(.*)", "/$1|$2"), "/a%2Fxb", "/a%2F%7Cb"},
	} {
		r, err := NewRewrite(&c.m)
		if err != nil {
			t.Fatal(err)
		}
		got, _, err := r.Apply(c.path)
		if err != nil {
			got = rejected
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.path, got, c.want)
		}
	}
}

var encodedSlash = regexp.MustCompile(`%2[Ff]`)

// checkNormal fails unless an escaped path survives parsing and normalizing unchanged, and cannot leave its directory.
func checkNormal(t *testing.T, escaped string) {
	t.Helper()
	u, err := url.ParseRequestURI(escaped)
	if err != nil || u.EscapedPath() != escaped {
		t.Fatalf("%q is not forwarded as it is: %v, %v", escaped, u, err)
	}
	if err := NormalizeURL(u); err != nil || u.EscapedPath() != escaped {
		t.Fatalf("%q is normalized again to %q: %v", escaped, u.EscapedPath(), err)
	}
	if c := path.Clean(escaped); escaped != c && (c == "/" || escaped != c+"/") {
		t.Fatalf("%q has an empty or dot segment", escaped)
	}
	if strings.Contains(strings.ReplaceAll(u.Path, `\`, "/")+"/", "/../") {
		t.Fatalf("%q has a parent segment once it is decoded", escaped)
	}
}

func FuzzNormalizeURL(f *testing.F) {
	for target := range targets {
		f.Add(target)
	}
	f.Fuzz(func(t *testing.T, target string) {
		u, err := url.ParseRequestURI(target)
		if err != nil {
			return
		}
		decoded, raw := u.Path, u.RawPath
		if NormalizeURL(u) != nil {
			return
		}
		got := u.EscapedPath()
		checkNormal(t, got)
		if strings.Contains(decoded, "..") {
			return // segments may have been removed
		}
		if path.Clean(u.Path) != path.Clean("/"+decoded) {
			t.Fatalf("%q became %q, which is another resource", target, got)
		}
		if len(encodedSlash.FindAllString(got, -1)) != len(encodedSlash.FindAllString(raw, -1)) {
			t.Fatalf("%q became %q, with another number of encoded slashes", target, got)
		}
	})
}

func FuzzRewrite(f *testing.F) {
	f.Add("/img../a", "/img")
	f.Add("/img/a%2Fb;c", "/img/")
	f.Add("/a%20.%2E/b", "/a%2")
	f.Fuzz(func(t *testing.T, target, prefix string) {
		u, err := url.ParseRequestURI(target)
		if err != nil || NormalizeURL(u) != nil || prefix == "" {
			return
		}
		for _, m := range []state.Middleware{{StripPrefix: []string{prefix}}, {AddPrefix: prefix},
			{ReplacePath: &state.RouteReplace{Regex: "^" + regexp.QuoteMeta(prefix) + "(.*)",
				Replacement: "/static/$1"}},
		} {
			r, err := NewRewrite(&m)
			if err != nil {
				continue
			}
			got, header, err := r.Apply(u.EscapedPath())
			if err != nil {
				continue
			}
			checkNormal(t, got)
			if m.ReplacePath != nil && header != "" && !strings.HasPrefix(got, "/static/") {
				t.Fatalf("%q left /static/: %q", target, got)
			}
		}
	})
}
