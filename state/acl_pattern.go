package state

import (
	"cmp"
	"strings"
)

// MatchesPattern reports whether text matches pattern, in which * matches any string.
func MatchesPattern(pattern, text string) bool {
	first, rest, wildcard := strings.Cut(pattern, "*")
	if !wildcard {
		return pattern == text
	}
	text, ok := strings.CutPrefix(text, first)
	if !ok {
		return false
	}
	for {
		part, after, wildcard := strings.Cut(rest, "*")
		if !wildcard {
			return strings.HasSuffix(text, part)
		}
		i := strings.Index(text, part)
		if i < 0 {
			return false
		}
		text, rest = text[i+len(part):], after
	}
}

// ComparePatterns orders patterns from most to least specific.
func ComparePatterns(a, b string) int {
	stars := func(s string) int { return strings.Count(s, "*") }
	return cmp.Or(cmp.Compare(min(stars(a), 1), min(stars(b), 1)), cmp.Compare(literalLen(b), literalLen(a)),
		cmp.Compare(stars(a), stars(b)), cmp.Compare(a, b))
}

// ComparePatternsAsNomad is like ComparePatterns, but of two equally close patterns it prefers the one that sorts last,
// as Nomad does.
func ComparePatternsAsNomad(a, b string) int {
	wild := func(s string) int { return min(strings.Count(s, "*"), 1) }
	return cmp.Or(cmp.Compare(wild(a), wild(b)), cmp.Compare(literalLen(b), literalLen(a)), cmp.Compare(b, a))
}

// literalLen returns the number of bytes in a pattern that are not wildcards.
func literalLen(pattern string) int { return len(pattern) - strings.Count(pattern, "*") }
