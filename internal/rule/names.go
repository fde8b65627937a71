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
// **.example.com for ^.+\.example\.com$, or two names for ^(www|m)\.example\.com$. Other expressions are left out.
func (r *Rule) Patterns() []string { return r.root.patterns() }

func (n *node) patterns() (all []string) {
	for _, text := range n.hostRegexps {
		re, err := syntax.Parse(text, syntax.Perl)
		if err != nil {
			continue
		}
		for _, name := range spellings(re) {
			if host, err := Host(name); err == nil && name[0] != '.' {
				all = append(all, host)
			}
		}
	}
	if n.op != '!' {
		for _, part := range n.parts {
			all = append(all, part.patterns()...)
		}
	}
	return all
}

// maxSpellings bounds the alternatives of one expression.
const maxSpellings = 32

// spellings returns all texts that an expression matches, with stars for a repeated character class, or nil if there
// are too many or they cannot be written so. A dot that is not escaped is taken for a dot.
func spellings(re *syntax.Regexp) (all []string) {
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
		return []string{stars(re.Sub[0])}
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
			if all = append(all, string(r)); r == '*' || len(all) > maxSpellings {
				return nil
			}
		}
	}
	return all
}

func alternatives(subs ...*syntax.Regexp) (all []string) {
	for _, sub := range subs {
		some := spellings(sub)
		if all = append(all, some...); some == nil || len(all) > maxSpellings {
			return nil
		}
	}
	return all
}

func sequences(subs []*syntax.Regexp) []string {
	const longest = 255 // of a DNS name with stars
	all := []string{""}
	for _, sub := range subs {
		var longer []string
		ends := spellings(sub)
		if len(all)*len(ends) > maxSpellings {
			return nil
		}
		for _, start := range all {
			for _, end := range ends {
				if len(start)+len(end) > longest {
					return nil
				}
				longer = append(longer, start+end)
			}
		}
		all = longer
	}
	return all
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
