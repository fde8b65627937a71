package rule

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/idna"
)

// matcher is a word of the language.
type matcher struct {
	name  string // Traefik takes it in any case
	build func(values []string, room *int) (*node, error)
}

// matchers are those of Traefik 3, and below them those that only Traefik 2 has.
func matchers() []matcher {
	return []matcher{
		{"Host", host},
		{"HostRegexp", hostRegexp},
		{"Path", path("$", func(asked, want string) bool { return asked == want })},
		{"PathPrefix", path("", strings.HasPrefix)},
		{"PathRegexp", pattern(`[^/]+`, func(a *asked) string { return a.path })},
		{"Method", method},
		{"Header", pairs(exactly, header)},
		{"HeaderRegexp", pairs(compile, header)},
		{"Query", query(exactly)},
		{"QueryRegexp", query(compile)},
		{"ClientIP", clientIP},

		{"HostHeader", host},
		{"Headers", pairs(exactly, header)},
		{"HeadersRegexp", pairs(compile, header)},
	}
}

func find(name string) (matcher, error) {
	all := matchers()
	if i := slices.IndexFunc(all, func(m matcher) bool { return strings.EqualFold(m.name, name) }); i >= 0 {
		return all[i], nil
	}
	if strings.HasPrefix(strings.ToLower(name), "hostsni") {
		return matcher{}, fmt.Errorf("%s is for TCP, and this is a rule for HTTP: write Host", name)
	}
	var names []string
	for _, m := range all {
		names = append(names, m.name)
	}
	return matcher{}, fmt.Errorf("there is no matcher %s; there are %s", name, strings.Join(names, ", "))
}

func host(values []string, _ *int) (*node, error) {
	n := &node{}
	for _, name := range values {
		name, err := Host(name)
		if err != nil {
			return nil, err
		}
		n.hosts = append(n.hosts, name)
	}
	n.match = func(a *asked) bool {
		return slices.ContainsFunc(n.hosts, func(name string) bool { return isHost(a.host, name) })
	}
	return n, some(values)
}

// Host is a name that may be asked for, also *.example.com, as requests write it.
func Host(written string) (string, error) {
	name := hostOf(written)
	plain := strings.TrimLeft(name, "*")
	switch stars := len(name) - len(plain); {
	case stars > 2 || stars > 0 && (len(plain) < 2 || plain[0] != '.') || strings.Contains(plain, "*"):
		return "", fmt.Errorf("%s: * stands in front of a name, as in *.example.com", written)
	case name == "" || strings.ContainsAny(name, "/ {"):
		return "", fmt.Errorf("%q is not a host name, such as www.example.com", written)
	case strings.ContainsFunc(name, func(r rune) bool { return r > 127 }):
		ascii, err := idna.Lookup.ToASCII(strings.TrimPrefix(plain, "."))
		if err != nil {
			return "", fmt.Errorf("%q is not a host name: %w", written, err)
		}
		name = ascii
		if stars > 0 {
			name = "**"[:stars] + "." + ascii
		}
	}
	return name, nil
}

// isHost compares with a name, or with what *. (one word) or **. (one or more) stands for.
func isHost(asked, name string) bool {
	stars := strings.IndexByte(name, '.')
	if name[0] != '*' {
		return asked == name
	}
	front, found := strings.CutSuffix(asked, name[stars:])
	return found && front != "" && (stars == 2 || !strings.Contains(front, "."))
}

func hostRegexp(values []string, room *int) (*node, error) {
	const label = `[^.]+`
	n, err := pattern(label, func(a *asked) string { return a.host })(values, room)
	if err == nil {
		n.hostRegexps = expressions(values, label)
	}
	return n, err
}

// expressions are the regular expressions that the values of a pattern stand for.
func expressions(values []string, anything string) (all []string) {
	for _, value := range values {
		if expanded, found := expand(value, anything); found || len(values) > 1 {
			value = "^" + expanded + "$"
		}
		all = append(all, value)
	}
	return all
}

// pattern reads an expression, or texts with {name:expression} in them. Only Traefik 2 has several.
func pattern(anything string, of func(*asked) string) func([]string, *int) (*node, error) {
	return func(values []string, room *int) (*node, error) {
		var tests []func(string) bool
		for _, value := range expressions(values, anything) {
			test, err := compile(value, room)
			if err != nil {
				return nil, err
			}
			tests = append(tests, test)
		}
		return &node{match: func(a *asked) bool { return anyOf(tests, of(a)) }}, some(values)
	}
}

// path reads plain paths, and those with {name:expression} in them.
func path(end string, equal func(asked, want string) bool) func([]string, *int) (*node, error) {
	return func(values []string, room *int) (*node, error) {
		var tests []func(string) bool
		for _, value := range values {
			if !strings.HasPrefix(value, "/") {
				return nil, fmt.Errorf("%s: a path begins with /", value)
			}
			test := func(asked string) bool { return equal(asked, value) }
			if expanded, found := expand(value, `[^/]+`); found {
				var err error
				if test, err = compile("^"+expanded+end, room); err != nil {
					return nil, err
				}
			}
			tests = append(tests, test)
		}
		return &node{match: func(a *asked) bool { return anyOf(tests, a.path) }}, some(values)
	}
}

func method(values []string, _ *int) (*node, error) {
	return &node{match: func(a *asked) bool {
		return slices.ContainsFunc(values, func(m string) bool { return strings.EqualFold(m, a.Method) })
	}}, some(values)
}

// test makes a comparison of what is written.
type test func(value string, room *int) (func(string) bool, error)

func exactly(want string, _ *int) (func(string) bool, error) {
	return func(value string) bool { return value == want }, nil
}

func header(a *asked, name string) []string { return a.Header[http.CanonicalHeaderKey(name)] }

// pairs reads names each with a value, all of which a request must have. An empty value stands for any.
func pairs(t test, of func(*asked, string) []string) func([]string, *int) (*node, error) {
	return func(values []string, room *int) (*node, error) {
		if len(values) == 0 || len(values)%2 != 0 {
			return nil, errors.New("write a name and a value: (`name`, `value`)")
		}
		all := &node{op: '&'}
		for pair := range slices.Chunk(values, 2) {
			equal, err := t(pair[1], room)
			if err != nil {
				return nil, err
			}
			if pair[1] == "" {
				equal = func(string) bool { return true }
			}
			all.parts = append(all.parts, &node{match: func(a *asked) bool {
				return slices.ContainsFunc(of(a, pair[0]), equal)
			}})
		}
		return all, nil
	}
}

// query reads (`name`, `value`), or (`name=value`, `name=value`) as Traefik 2 has it, where all must be there.
func query(t test) func([]string, *int) (*node, error) {
	return func(values []string, room *int) (*node, error) {
		switch {
		case len(values) > 0 && strings.Contains(values[0], "="):
			var both []string
			for _, value := range values {
				name, value, _ := strings.Cut(value, "=")
				both = append(both, name, value)
			}
			values = both
			for i := 1; i < len(values); i += 2 {
				if expanded, found := expand(values[i], `.*`); found {
					t, values[i] = compile, "^"+expanded+"$"
				}
			}
		case len(values) == 1:
			t, values = exactly, []string{values[0], ""}
		}
		return pairs(t, (*asked).values)(values, room)
	}
}

func clientIP(values []string, _ *int) (*node, error) {
	var nets []netip.Prefix
	for _, value := range values {
		p, err := netip.ParsePrefix(value)
		if err != nil {
			ip, err := netip.ParseAddr(value)
			if err != nil {
				return nil, fmt.Errorf("%s is neither an address nor a network, such as 10.0.0.0/8", value)
			}
			p = netip.PrefixFrom(ip, ip.BitLen())
		}
		nets = append(nets, p)
	}
	return &node{match: func(a *asked) bool {
		ip := a.client()
		return slices.ContainsFunc(nets, func(p netip.Prefix) bool { return p.Contains(ip) })
	}}, some(values)
}

func some(values []string) error {
	if len(values) == 0 {
		return errors.New("a value is missing")
	}
	return nil
}

func anyOf(tests []func(string) bool, text string) bool {
	return slices.ContainsFunc(tests, func(test func(string) bool) bool { return test(text) })
}

// compile makes the test of a regular expression, if there is room for it.
func compile(text string, room *int) (func(string) bool, error) {
	if err := fits(text, room); err != nil {
		return nil, err
	}
	// Servers parse rules and never match them. Compile fails only where Parse does, which fits has called.
	re := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
	return func(value string) bool { return re().MatchString(value) }, nil
}
