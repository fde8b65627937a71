package rule

import (
	"regexp/syntax"
	"slices"
	"strings"
)

// RequestHost is the value of a Host header as rules see it: in lower case, without a port or a trailing dot.
func RequestHost(header string) string { return hostOf(header) }

// Exact returns the only host names that the rule can match, or nil if it also matches others.
func (r *Rule) Exact() []string {
	hosts := r.root.only()
	if slices.ContainsFunc(hosts, func(host string) bool { return host[0] == '*' }) {
		return nil
	}
	return hosts
}

// Patterns returns the names and wildcards that the rule's HostRegexp matchers are another spelling of, such as
// **.example.com for ^.+\.example\.com$. Other expressions are left out.
func (r *Rule) Patterns() []string { return r.root.patterns() }

func (n *node) patterns() (all []string) {
	for _, text := range n.hostRegexps {
		if host, err := Host(wildcardOf(text)); err == nil {
			all = append(all, host)
		}
	}
	if n.op != '!' {
		for _, part := range n.parts {
			all = append(all, part.patterns()...)
		}
	}
	return all
}

// wildcardOf returns "" unless the expression is a literal, optionally after one repeated character class.
func wildcardOf(expression string) string {
	re, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return ""
	}
	parts := flatten(re)
	if len(parts) == 0 || parts[len(parts)-1].Op != syntax.OpLiteral {
		return ""
	}
	name := string(parts[len(parts)-1].Rune)
	switch repeats := parts[0].Op == syntax.OpPlus || parts[0].Op == syntax.OpStar; {
	case strings.Contains(name, "*"):
	case len(parts) == 1 && name[0] != '.':
		return name
	case len(parts) == 2 && repeats && name[0] == '.':
		return stars(parts[0].Sub[0]) + name
	}
	return ""
}

// flatten returns the sequence that an expression matches, without groups and anchors.
func flatten(re *syntax.Regexp) (parts []*syntax.Regexp) {
	switch re.Op {
	case syntax.OpBeginText, syntax.OpEndText:
	case syntax.OpConcat, syntax.OpCapture:
		for _, sub := range re.Sub {
			parts = append(parts, flatten(sub)...)
		}
	default:
		parts = append(parts, re)
	}
	return parts
}

// stars is ** for a character class that includes the dot, and * otherwise.
func stars(class *syntax.Regexp) string {
	if class.Op == syntax.OpAnyChar || class.Op == syntax.OpAnyCharNotNL {
		return "**"
	}
	for i := 0; class.Op == syntax.OpCharClass && i < len(class.Rune); i += 2 {
		if class.Rune[i] <= '.' && '.' <= class.Rune[i+1] {
			return "**"
		}
	}
	return "*"
}

// Covering returns a name or wildcard followed by the wildcards that match all it matches, the most specific first.
func Covering(name string) []string {
	const longest = 253 // of a DNS name; the labels before that are skipped
	all := []string{name}
	rest := strings.TrimLeft(name, "*")
	for first := rest == name; ; first = false {
		dot := strings.IndexByte(rest, '.')
		if dot < 0 {
			return all
		}
		if first {
			all = append(all, "*"+rest[dot:])
		}
		if len(rest)-dot <= longest {
			all = append(all, "**"+rest[dot:])
		}
		rest = rest[dot+1:]
	}
}
