package stabletext

import (
	"fmt"
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// ParseRegexp parses an expression as regexp.Compile does in Go 1.27, and rejects later additions to the syntax. Its
// Unicode classes, such as \pL, have the characters of Unicode 17, so the size of the result is stable too.
func ParseRegexp(text string) (*syntax.Regexp, error) {
	return pinned.parseRegexp(text, pinnedAdditions)
}

var pinnedAdditions = sync.OnceValue(pinned.additions)

func (v version) parseRegexp(text string, additions func() []rune) (*syntax.Regexp, error) {
	re, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if err := v.checkSyntax(text); err != nil {
		return nil, err
	}

	if strings.Contains(text, `\p`) || strings.Contains(text, `\P`) {
		unassign(re, additions())
	}
	return re, nil
}

// construct matches the parts of an expression where the syntax has room to grow. It also matches quoted text and
// bracketed classes, in which those parts have another meaning.
var construct = sync.OnceValue(func() *regexp.Regexp {
	const (
		quoted  = `\\Q.*?(?:\\E|$)`
		class   = `\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]])*\]`
		group   = `\(\?(?:P?<\w|[imsU-]*[:)])?`
		repeats = `[*+?]\+`
	)
	return regexp.MustCompile(`(?s)` + strings.Join([]string{quoted, class, escapePattern, group, repeats}, "|"))
})

const escapePattern = `\\[pP](?:\{.*?\}|.)|\\.`

var escape = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?s)` + escapePattern) })

// checkSyntax returns the error of Go 1.27 for a construct that it does not know.
func (v version) checkSyntax(text string) error {
	if !strings.Contains(text, `\`) && !strings.Contains(text, "(?") && !strings.Contains(text, "+") {
		return nil
	}

	for _, part := range construct().FindAllString(text, -1) {
		switch {
		case part == "(?":
			return &syntax.Error{Code: syntax.ErrInvalidPerlOp, Expr: part}
		case strings.ContainsAny(part[:1], "*+?"):
			return &syntax.Error{Code: syntax.ErrInvalidRepeatOp, Expr: part}
		case strings.HasPrefix(part, `\Q`):
			continue
		}

		for _, e := range escape().FindAllString(part, -1) {
			if err := v.checkEscape(e); err != nil {
				return err
			}
		}
	}
	return nil
}

func (v version) checkEscape(e string) error {
	const known = "01234567ABDSWabdfnrstvwxz"

	c := rune(e[1])
	isPunctuation := c <= unicode.MaxASCII && !unicode.IsLetter(c) && !unicode.IsDigit(c)
	switch {
	case c == 'p' || c == 'P':
		if !v.hasClass(strings.Trim(e[2:], "{^}")) {
			return fmt.Errorf("%s is not a category or a script of Unicode %s", e, v)
		}
	case !isPunctuation && !strings.ContainsRune(known, c):
		return &syntax.Error{Code: syntax.ErrInvalidEscape, Expr: e}
	}
	return nil
}

// hasClass reports whether a name, as in \p{name}, is that of a category or of a script that the version has.
func (v version) hasClass(name string) bool {
	script, known := classes()[classKey(name)]
	if script == nil {
		return known
	}

	// A new script consists of new characters.
	return slices.ContainsFunc(script.R16, func(r unicode.Range16) bool { return v.has(rune(r.Lo)) }) ||
		slices.ContainsFunc(script.R32, func(r unicode.Range32) bool { return v.has(rune(r.Lo)) })
}

// classes returns the table of each script, and nil for each category, by classKey. The set of categories is final.
var classes = sync.OnceValue(func() map[string]*unicode.RangeTable {
	all := map[string]*unicode.RangeTable{"any": nil, "ascii": nil, "assigned": nil}
	for name := range unicode.Categories {
		all[classKey(name)] = nil
	}
	for name := range unicode.CategoryAliases {
		all[classKey(name)] = nil
	}
	for name, table := range unicode.Scripts {
		all[classKey(name)] = table
	}
	return all
})

// classKey normalizes the name of a class, in which case, spaces, hyphens and underscores are insignificant.
func classKey(name string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune(" -_", r) {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// additions returns the characters that the toolchain has and the version lacks.
func (v version) additions() (added []rune) {
	if v == unicode.Version {
		return nil
	}

	for r := range rune(unicode.MaxRune + 1) {
		if v.lacks(r) && !unicode.Is(unicode.Cn, r) {
			added = append(added, r)
		}
	}
	return added
}

// unassign makes the classes of an expression treat characters as they treat a code point that is never assigned.
func unassign(re *syntax.Regexp, chars []rune) {
	const neverAssigned = 0xffff

	for _, sub := range re.Sub {
		unassign(sub, chars)
	}
	if re.Op != syntax.OpCharClass || len(chars) == 0 {
		return
	}

	// An edge is a code point at which membership in the class changes.
	edges := map[rune]bool{}
	flip := func(lo, hi rune) { edges[lo], edges[hi+1] = !edges[lo], !edges[hi+1] }
	for i := 0; i < len(re.Rune); i += 2 {
		flip(re.Rune[i], re.Rune[i+1])
	}

	want := inRanges(re.Rune, neverAssigned)
	for _, r := range chars {
		if inRanges(re.Rune, r) != want {
			flip(r, r)
		}
	}

	maps.DeleteFunc(edges, func(_ rune, isEdge bool) bool { return !isEdge })
	re.Rune = slices.Sorted(maps.Keys(edges))
	for i := 1; i < len(re.Rune); i += 2 {
		re.Rune[i]--
	}
}

// inRanges reports whether r is in one of the sorted pairs of inclusive bounds.
func inRanges(bounds []rune, r rune) bool {
	i, isBound := slices.BinarySearch(bounds, r)
	return isBound || i%2 == 1
}
