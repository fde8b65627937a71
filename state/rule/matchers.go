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

	"github.com/drover-io/drover/state/internal/stabletext"
)

// matcher is a function of the rule language, such as Host.
type matcher struct {
	name  string // case-insensitive, as in Traefik
	build func(values []string, budget *int) (*node, error)
}

// matchers returns the matchers of Traefik 3, followed by those that only Traefik 2 has.
func matchers() []matcher {
	return []matcher{
		{"Host", buildHost},
		{"HostRegexp", buildHostRegexp},
		{"Path", pathMatcher("$", func(actual, want string) bool { return actual == want })},
		{"PathPrefix", pathMatcher("", strings.HasPrefix)},
		{"PathRegexp", patternMatcher(`[^/]+`, func(r *request) string { return r.path })},
		{"Method", buildMethod},
		{"Header", pairMatcher(equalTo, headerValues)},
		{"HeaderRegexp", pairMatcher(compile, headerValues)},
		{"Query", queryMatcher(equalTo)},
		{"QueryRegexp", queryMatcher(compile)},
		{"ClientIP", buildClientIP},

		{"HostHeader", buildHost},
		{"Headers", pairMatcher(equalTo, headerValues)},
		{"HeadersRegexp", pairMatcher(compile, headerValues)},
	}
}

func findMatcher(name string) (matcher, error) {
	all := matchers()
	if i := slices.IndexFunc(all, func(m matcher) bool { return stabletext.EqualFold(m.name, name) }); i >= 0 {
		return all[i], nil
	}
	if strings.HasPrefix(stabletext.ToLower(name), "hostsni") {
		return matcher{}, fmt.Errorf("%s is a TCP matcher, but this is an HTTP rule: use Host", name)
	}
	var names []string
	for _, m := range all {
		names = append(names, m.name)
	}
	return matcher{}, fmt.Errorf("unknown matcher %s; the supported matchers are %s", name, strings.Join(names, ", "))
}

func buildHost(values []string, _ *int) (*node, error) {
	n := &node{}
	for _, name := range values {
		name, err := ParseHost(name)
		if err != nil {
			return nil, err
		}
		n.hosts = append(n.hosts, name)
	}
	n.match = func(r *request) bool {
		return slices.ContainsFunc(n.hosts, func(name string) bool { return matchHost(r.host, name) })
	}
	return n, requireValues(values)
}

// ParseHost validates a host name or a wildcard such as *.example.com, and returns it in the form that requests are
// matched against.
func ParseHost(text string) (string, error) {
	name := normalizeHost(text)
	plain := strings.TrimLeft(name, "*")
	switch stars := len(name) - len(plain); {
	case stars > 2 || stars > 0 && (len(plain) < 2 || plain[0] != '.') || strings.Contains(plain, "*"):
		return "", fmt.Errorf("%s: * is allowed only as the first label, as in *.example.com", text)
	case name == "" || strings.ContainsAny(name, "/ {"):
		return "", fmt.Errorf("%q is not a host name, such as www.example.com", text)
	case strings.ContainsFunc(name, func(r rune) bool { return r > 127 }):
		ascii, err := stabletext.HostToASCII(strings.TrimPrefix(plain, "."))
		if err != nil {
			return "", fmt.Errorf("%q is not a host name: %w", text, err)
		}
		name = ascii
		if stars > 0 {
			name = "**"[:stars] + "." + ascii
		}
	}
	return name, nil
}

// matchHost reports whether a request's host matches a name. In the name, "*." matches one label and "**." matches one
// or more.
func matchHost(actual, name string) bool {
	stars := strings.IndexByte(name, '.')
	if name[0] != '*' {
		return actual == name
	}
	front, found := strings.CutSuffix(actual, name[stars:])
	return found && front != "" && (stars == 2 || !strings.Contains(front, "."))
}

func buildHostRegexp(values []string, budget *int) (*node, error) {
	const label = `[^.]+`
	n, err := patternMatcher(label, func(r *request) string { return r.host })(values, budget)
	if err == nil {
		n.hostRegexps = expressions(values, label)
	}
	return n, err
}

// expressions returns the regular expressions for the values of a pattern matcher.
func expressions(values []string, defaultExpr string) (all []string) {
	for _, value := range values {
		if expanded, found := expand(value, defaultExpr); found || len(values) > 1 {
			value = "^" + expanded + "$"
		}
		all = append(all, value)
	}
	return all
}

// patternMatcher returns a builder that accepts a regular expression, or texts that contain {name:expression}. Only
// Traefik 2 allows several values.
func patternMatcher(defaultExpr string, field func(*request) string) func([]string, *int) (*node, error) {
	return func(values []string, budget *int) (*node, error) {
		var tests []func(string) bool
		for _, value := range expressions(values, defaultExpr) {
			test, err := compile(value, budget)
			if err != nil {
				return nil, err
			}
			tests = append(tests, test)
		}
		return &node{match: func(r *request) bool { return anyOf(tests, field(r)) }}, requireValues(values)
	}
}

// pathMatcher returns a builder that accepts literal paths, and paths that contain {name:expression}.
func pathMatcher(end string, equal func(actual, want string) bool) func([]string, *int) (*node, error) {
	return func(values []string, budget *int) (*node, error) {
		var tests []func(string) bool
		for _, value := range values {
			if !strings.HasPrefix(value, "/") {
				return nil, fmt.Errorf("%s: a path must start with /", value)
			}
			test := func(actual string) bool { return equal(actual, value) }
			if expanded, found := expand(value, `[^/]+`); found {
				var err error
				if test, err = compile("^"+expanded+end, budget); err != nil {
					return nil, err
				}
			}
			tests = append(tests, test)
		}
		return &node{match: func(r *request) bool { return anyOf(tests, r.path) }}, requireValues(values)
	}
}

func buildMethod(values []string, _ *int) (*node, error) {
	return &node{match: func(r *request) bool {
		return slices.ContainsFunc(values, func(m string) bool { return stabletext.EqualFold(m, r.Method) })
	}}, requireValues(values)
}

// predicateBuilder returns the predicate for a value in a rule.
type predicateBuilder func(value string, budget *int) (func(string) bool, error)

func equalTo(want string, _ *int) (func(string) bool, error) {
	return func(value string) bool { return value == want }, nil
}

func headerValues(r *request, name string) []string { return r.Header[http.CanonicalHeaderKey(name)] }

// pairMatcher returns a builder that accepts pairs of a name and a value, all of which a request must have. An empty
// value matches any value.
func pairMatcher(t predicateBuilder, field func(*request, string) []string) func([]string, *int) (*node, error) {
	return func(values []string, budget *int) (*node, error) {
		if len(values) == 0 || len(values)%2 != 0 {
			return nil, errors.New("expected a name and a value: (`name`, `value`)")
		}
		all := &node{op: '&'}
		for pair := range slices.Chunk(values, 2) {
			equal, err := t(pair[1], budget)
			if err != nil {
				return nil, err
			}
			if pair[1] == "" {
				equal = func(string) bool { return true }
			}
			all.operands = append(all.operands, &node{match: func(r *request) bool {
				return slices.ContainsFunc(field(r, pair[0]), equal)
			}})
		}
		return all, nil
	}
}

// queryMatcher returns a builder that accepts (`name`, `value`), or Traefik 2's (`name=value`, `name=value`), in which
// all pairs must match.
func queryMatcher(t predicateBuilder) func([]string, *int) (*node, error) {
	return func(values []string, budget *int) (*node, error) {
		switch {
		case len(values) > 0 && strings.Contains(values[0], "="):
			var flattened []string
			for _, value := range values {
				name, value, _ := strings.Cut(value, "=")
				flattened = append(flattened, name, value)
			}
			values = flattened
			for i := 1; i < len(values); i += 2 {
				if expanded, found := expand(values[i], `.*`); found {
					t, values[i] = compile, "^"+expanded+"$"
				}
			}
		case len(values) == 1:
			t, values = equalTo, []string{values[0], ""}
		}
		return pairMatcher(t, (*request).queryValues)(values, budget)
	}
}

func buildClientIP(values []string, _ *int) (*node, error) {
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
	return &node{match: func(r *request) bool {
		ip := r.clientAddr()
		return slices.ContainsFunc(nets, func(p netip.Prefix) bool { return p.Contains(ip) })
	}}, requireValues(values)
}

func requireValues(values []string) error {
	if len(values) == 0 {
		return errors.New("a value is missing")
	}
	return nil
}

func anyOf(tests []func(string) bool, text string) bool {
	return slices.ContainsFunc(tests, func(test func(string) bool) bool { return test(text) })
}

// compile returns the predicate for a regular expression, and deducts its size from budget.
func compile(text string, budget *int) (func(string) bool, error) {
	if err := chargeBudget(text, budget); err != nil {
		return nil, err
	}
	// Compile lazily, because servers parse rules but never match them. Compile fails only if Parse does, which
	// chargeBudget has already called.
	re := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
	return func(value string) bool { return re().MatchString(value) }, nil
}
