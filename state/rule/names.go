package rule

import (
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// RequestHost returns the value of a Host header as rules see it: in lower case, without a port or a trailing dot.
func RequestHost(header string) string { return normalizeHost(header) }

// ExactHosts returns the only host names that the rule can match, or nil if it also matches others.
func (r *Rule) ExactHosts() []string {
	hosts := r.root.requiredHosts()
	if slices.ContainsFunc(hosts, func(host string) bool { return host[0] == '*' }) {
		return nil
	}
	return hosts
}

// Patterns returns the names and wildcards that are equivalent to the rule's HostRegexp matchers, such as
// **.example.com for ^.+\.example\.com$, or two names for ^(www|m)\.example\.com$. Other expressions are omitted.
func (r *Rule) Patterns() []string { return r.root.patterns() }

func (n *node) patterns() (all []string) {
	for _, text := range n.hostRegexps {
		re, err := stabletext.ParseRegexp(text)
		if err != nil {
			continue
		}
		for _, name := range enumerate(re) {
			if host, err := ParseHost(name); err == nil && name[0] != '.' {
				all = append(all, host)
			}
		}
	}
	if n.op != '!' {
		for _, part := range n.operands {
			all = append(all, part.patterns()...)
		}
	}
	return all
}

// maxExpansions limits the alternatives of one expression.
const maxExpansions = 32

// enumerate returns all strings that an expression matches, with stars for a repeated character class. It returns nil
// if there are too many or they cannot be written that way. An unescaped dot is treated as a literal dot.
func enumerate(re *syntax.Regexp) (all []string) {
	switch re.Op {
	case syntax.OpBeginText, syntax.OpEndText, syntax.OpEmptyMatch:
		return []string{""}
	case syntax.OpLiteral:
		if !slices.Contains(re.Rune, '*') {
			return []string{string(re.Rune)}
		}
	case syntax.OpAnyCharNotNL:
		return []string{"."}
	case syntax.OpCharClass:
		return characters(re.Rune)
	case syntax.OpPlus, syntax.OpStar:
		return []string{wildcardFor(re.Sub[0])}
	case syntax.OpQuest:
		return alternatives(re.Sub[0], &syntax.Regexp{Op: syntax.OpEmptyMatch})
	case syntax.OpAlternate:
		return alternatives(re.Sub...)
	case syntax.OpConcat, syntax.OpCapture:
		return sequences(re.Sub)
	}
	return nil
}

func characters(ranges []rune) (all []string) {
	for i := 0; i < len(ranges); i += 2 {
		for r := ranges[i]; r <= ranges[i+1]; r++ {
			if all = append(all, string(r)); r == '*' || len(all) > maxExpansions {
				return nil
			}
		}
	}
	return all
}

func alternatives(subs ...*syntax.Regexp) (all []string) {
	for _, sub := range subs {
		expanded := enumerate(sub)
		if all = append(all, expanded...); expanded == nil || len(all) > maxExpansions {
			return nil
		}
	}
	return all
}

func sequences(subs []*syntax.Regexp) []string {
	const longest = 255 // a DNS name with stars
	all := []string{""}
	for _, sub := range subs {
		var longer []string
		suffixes := enumerate(sub)
		if len(all)*len(suffixes) > maxExpansions {
			return nil
		}
		for _, prefix := range all {
			for _, suffix := range suffixes {
				if len(prefix)+len(suffix) > longest {
					return nil
				}
				longer = append(longer, prefix+suffix)
			}
		}
		all = longer
	}
	return all
}

// wildcardFor returns ** for a character class that includes the dot, and * otherwise.
func wildcardFor(class *syntax.Regexp) string {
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

// CoveringWildcards returns a name or wildcard, followed by the wildcards that cover it, the most specific first.
func CoveringWildcards(name string) []string {
	const longest = 253 // of a DNS name; longer suffixes are skipped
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
