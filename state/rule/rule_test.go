package rule

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// parseRequest builds a request from text such as "POST https://host/path X-Header=value from=10.0.0.1". Only the URL
// is required.
func parseRequest(t testing.TB, text string) *http.Request {
	t.Helper()
	req := &http.Request{Method: http.MethodGet, Header: http.Header{}, RemoteAddr: "192.0.2.7:4711"}
	for _, word := range strings.Fields(text) {
		name, value, pair := strings.Cut(word, "=")
		switch {
		case strings.Contains(word, "://"):
			u, err := url.Parse(word)
			if err != nil {
				t.Fatal(err)
			}
			req.URL, req.Host = u, u.Host
			if u.Scheme == "https" {
				req.TLS = &tls.ConnectionState{}
			}
		case name == "from":
			req.RemoteAddr = value
		case pair:
			req.Header.Add(name, value)
		default:
			req.Method = word
		}
	}
	return req
}

func TestMatch(t *testing.T) {
	for _, c := range []struct{ rule, yes, no string }{ // one request per line
		{"Host(`shop.example`)", "http://shop.example/\nhttps://SHOP.example:8443/a?b\nhttp://shop.example./",
			"http://example/\nhttp://a.shop.example/"},
		{`Host("a.example", "B.example")`, "http://a.example/\nhttp://b.example/", "http://c.example/"},
		{"host(`a.example`)||HOST(`b.example`)", "http://a.example/\nhttp://b.example/", "http://c.example/"},
		{"HostHeader(`a.example`)", "http://a.example/", "http://b.example/"},
		{"Host(`*.example`)", "http://a.example/", "http://example/\nhttp://a.b.example/\nhttp://a.com/"},
		{"Host(`**.example.com`)", "http://a.example.com/\nhttp://a.b.example.com/", "http://example.com/"},
		{"Host(`::1`)", "http://[::1]/\nhttp://[::1]:80/", "http://[::2]/"},
		{"Host(`*.bücher.example`)", "http://a.xn--bcher-kva.example/", "http://bucher.example/"},
		{"HostRegexp(`^.+\\.example\\.com$`)", "http://a.example.com/\nhttp://a.b.example.com/", "http://example.com/"},
		{"HostRegexp(`^[a-z]{2,3}\\.example$`)", "http://abc.example/", "http://abcd.example/"},
		{"HostRegexp(`{sub:[a-z]{2,3}}.net`)", "http://abc.net/", "http://abcd.net/\nhttp://ab.net.com/"},
		{"HostRegexp(`example.com`, `{sub}.example.com`)", "http://example.com/\nhttp://a.example.com/",
			"http://a.b.example.com/"},
		{"HostRegexp(`{any:.+}`)", "http://a.b.example.com/", ""},
		{"HostRegexp(`^\\p{Greek}$`)", "", "http://a/"},
		{"Path(`/a`, `/b`)", "http://h/a\nhttp://h/b?c=d", "http://h/\nhttp://h/a/\nhttp://h/ab"},
		{"Path(`/users/{id:[0-9]+}`)", "http://h/users/12", "http://h/users/x\nhttp://h/users/12/a"},
		{"PathPrefix(`/api`)", "http://h/api\nhttp://h/api/v1\nhttp://h/apis", "http://h/\nhttp://h/v1/api"},
		{"PathPrefix(`/{lang:(de|en)}/shop`)", "http://h/de/shop/1", "http://h/fr/shop"},
		{"PathPrefix(`/a b`)", "http://h/a%20b/c", "http://h/a"},
		{"PathPrefix(`/a/b`)", "http://h/a/b", "http://h/a%2fb"},
		{"Path(`/a%2Fb`)", "http://h/a%2fb\nhttp://h/a%2Fb", "http://h/a/b"},
		{"PathRegexp(`\\.(png|jpg)$`)", "http://h/a/b.png", "http://h/a/b.png/c"},
		{"Method(`post`, `PUT`)", "POST http://h/\nPUT http://h/", "http://h/"},
		{"Header(`x-a`, `1`)", "http://h/ X-A=2 X-A=1", "http://h/\nhttp://h/ X-A=12"},
		{"Headers(`X-A`, `1`, `X-B`, ``)", "http://h/ X-A=1 X-B=7", "http://h/ X-A=1\nhttp://h/ X-B=7"},
		{"HeadersRegexp(`X-A`, `^[0-9]+$`)", "http://h/ X-A=12", "http://h/ X-A=a"},
		{"Query(`a`, `1`)", "http://h/?b=2&a=1", "http://h/?a=2\nhttp://h/"},
		{"Query(`a`)", "http://h/?a", "http://h/?b"},
		{"Query(`a=1`, `b=`)", "http://h/?b=2&a=1", "http://h/?a=1\nhttp://h/?b=2"},
		{"Query(`a={n:[0-9]+}`)", "http://h/?a=12", "http://h/?a=x"},
		{"QueryRegexp(`a`, `^1`)", "http://h/?a=12", "http://h/?a=21"},
		{"ClientIP(`10.0.0.0/8`, `2001:db8::1`)", "http://h/ from=10.1.2.3:5\nhttp://h/ from=[::ffff:10.1.2.3]:5\n" +
			"http://h/ from=[2001:db8::1]:5\nhttp://h/ from=10.1.2.3",
			"http://h/\nhttp://h/ from=@\nhttp://h/ from=[::1]:5"},
		{"!Path(`/a`)", "http://h/b", "http://h/a"},
		{"Host(`h`) && !(Path(`/a`) || Path(`/b`))", "http://h/c", "http://h/a\nhttp://i/c"},
		{"Path(`/a`) || Path(`/b`) && Method(`POST`)", "http://h/a\nPOST http://h/b", "http://h/b"},
		{" ( Host( `h` ,\n`i`, ) )\n && Path(\"/\\x61\") ", "http://i/a", "http://i/b"},
	} {
		r, err := Parse(c.rule)
		if err != nil {
			t.Errorf("%s: %v", c.rule, err)
			continue
		}
		for want, requests := range map[bool]string{true: c.yes, false: c.no} {
			for line := range strings.Lines(requests) {
				if got := r.Match(parseRequest(t, line)); got != want {
					t.Errorf("%s: %s: Match returned %v, want %v", c.rule, strings.TrimSpace(line), got, want)
				}
			}
		}
	}
}

func TestErrors(t *testing.T) {
	for rule, want := range map[string]string{
		"":                      "the rule is empty: use Host(`www.example.com`), for example",
		"Host(`a`) & Path(`b`)": "at character 11, & Path(`b`): expected && or ||",
		"Host(`a`) &&":          "unexpected end of the rule: expected a matcher such as Host(`www.example.com`)",
		"(Host(`a`)":            "unexpected end of the rule: expected &&, || or )",
		"Host(`a`":              "unexpected end of the rule: expected , or )",
		"Host(`a)":              "at character 6, `a): the ` is never closed",
		"Host(a.com)":           "at character 6, a.com): values must be in backticks or double quotes: `value`",
		"Host('a.com')":         "at character 6, 'a.com'): values must be in backticks or double quotes: `value`",
		`Path("\.png")`: `at character 6, "\.png"): in double quotes, \ starts an escape sequence: write \\, ` +
			"or use backticks",
		"Host:a.com": "at character 5, :a.com: expected (`value`) after Host",
		"Host()":     "at character 1, Host(): Host: a value is missing",
		"Host(`a b`)": "at character 1, Host(`a b`): Host: \"a b\" is not a host name, such as " +
			"www.example.com",
		"Host(`.`)": "at character 1, Host(`.`): Host: \".\" is not a host name, such as www.example.com",
		"Host(`a*`)": "at character 1, Host(`a*`): Host: a*: * is allowed only as the first label, as in " +
			"*.example.com",
		"Path(`a`)":   "at character 1, Path(`a`): Path: a: a path must start with /",
		"Header(`a`)": "at character 1, Header(`a`): Header: expected a name and a value: (`name`, `value`)",
		"ClientIP(`a`)": "at character 1, ClientIP(`a`): ClientIP: a is neither an address nor a network, such as " +
			"10.0.0.0/8",
		"HostSNI(`*`)": "at character 1, HostSNI(`*`): HostSNI is a TCP matcher, but this is an HTTP rule: use Host",
		"PathStrip(`/a`)": "at character 1, PathStrip(`/a`): unknown matcher PathStrip; the supported matchers are " +
			"Host, HostRegexp, Path, PathPrefix, PathRegexp, Method, Header, HeaderRegexp, Query, QueryRegexp, " +
			"ClientIP, HostHeader, Headers, HeadersRegexp",
		"Host(`a`) && PathRegexp(`(`)": "at character 14, PathRegexp(`(`): PathRegexp: ( is not a regular " +
			"expression: error parsing regexp: missing closing ): `(`",
		"PathRegexp(`a{999}b{999}c{9}`)": "at character 1, PathRegexp(`a{999}b{…: PathRegexp: the regular " +
			"expressions are too large: they have more than 2000 steps",
		strings.Repeat("!", 55) +
			"Path(`/`)": "at character 51, !!!!!Path(`/`): parentheses are nested more than 50 levels deep",
		strings.Repeat(" ", 9000): "the rule has 9000 bytes, at most 8192 are allowed",
	} {
		if _, err := Parse(rule); err == nil || err.Error() != want {
			t.Errorf("%.40s:\n got %v\nwant %s", rule, err, want)
		}
	}
}

func TestHosts(t *testing.T) {
	for rule, want := range map[string]string{
		"Host(`A.example`, `b.example`) && Path(`/`) || Host(`a.example`)": "a.example b.example",
		"Host(`*.example`) && !Host(`a.example`)":                          "*.example",
		"PathPrefix(`/`)": "",
	} {
		r, err := Parse(rule)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(r.Hosts(), " "); got != want {
			t.Errorf("%s: got %q, want %q", rule, got, want)
		}
	}
}

// overlappingRules returns rules of which several match most requests.
func overlappingRules() []string {
	return []string{
		"Host(`a.example`)", "Host(`*.example`)", "Host(`**.example`)", "PathPrefix(`/a`)", "!Host(`a.example`)",
		"Host(`a.example`, `b.example`) && Path(`/a`)", "HostRegexp(`^b`) && Host(`b.example`)",
		"Host(`b.example`) || Path(`/b`)", "Host(`a.example`) || Host(`c.d.example`)",
		"Path(`/b`) && Host(`a.example`)", "Host(`a.example`) && !Path(`/`)",
	}
}

func FuzzParse(f *testing.F) {
	for _, rule := range overlappingRules() {
		f.Add(rule, "http://a.example/a", 3)
		f.Add(rule, "http://b.example:80/b?c=d", 99)
		f.Add(rule, "http://c.d.example/", 12345)
	}
	f.Fuzz(func(t *testing.T, text, address string, order int) {
		r, err := Parse(text)
		u, badURL := url.Parse(address)
		if err != nil || badURL != nil {
			return
		}
		req := &http.Request{Method: http.MethodGet, URL: u, Host: u.Host}
		entries := []Entry[string]{{r, order & 7, text}}
		for i, text := range overlappingRules() {
			r, err := Parse(text)
			if err != nil {
				t.Fatal(err)
			}
			entries = append(entries, Entry[string]{r, order >> i & 7, text})
		}
		got, found := NewRouter(entries).FindAmong(req, nil)
		slices.SortStableFunc(entries, func(a, b Entry[string]) int { return b.Priority - a.Priority })
		i := slices.IndexFunc(entries, func(e Entry[string]) bool { return e.Rule.Match(req) })
		if found != (i >= 0) || found && got != entries[i].Value {
			t.Errorf("%s: the router found %q, but a linear search found index %d of %v", address, got, i, entries)
		}
	})
}

func BenchmarkRouter(b *testing.B) {
	var entries []Entry[int]
	for i := range 10_000 {
		name := "Host(`" + strings.Repeat("a", i%50) + string(rune('a'+i%26)) + url.QueryEscape(string(rune(i+1000))) +
			".example`) && PathPrefix(`/api`)"
		r, err := Parse(strings.ReplaceAll(name, "%", ""))
		if err != nil {
			b.Fatal(err)
		}
		entries = append(entries, Entry[int]{r, len(name), i})
	}
	router := NewRouter(entries)
	req := parseRequest(b, "http://"+entries[5000].Rule.Hosts()[0]+"/api/v1")
	b.ReportAllocs()
	for b.Loop() {
		if v, ok := router.FindAmong(req, nil); !ok || v != 5000 {
			b.Fatal(v, ok)
		}
	}
}
