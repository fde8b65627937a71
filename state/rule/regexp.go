package rule

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// maxProgram limits the total steps of a rule's regular expressions, because each byte of a request may cost that many.
// Typical expressions have fewer than a hundred.
const maxProgram = 2000

// Regexp compiles an expression, subject to the same size limit as a rule.
func Regexp(text string) (*regexp.Regexp, error) {
	budget := maxProgram
	if err := chargeBudget(text, &budget); err != nil {
		return nil, err
	}
	return regexp.Compile(text)
}

// ProgramSize checks an expression as Regexp does, and returns the approximate number of instructions that it compiles
// to.
func ProgramSize(text string) (int, error) {
	budget := maxProgram
	err := chargeBudget(text, &budget)
	return maxProgram - budget, err
}

// CanReplace reports whether re.ReplaceAllString(text, replacement) is guaranteed to be cheap and to have a short
// result. Otherwise a few consecutive replacements that each double a path could exhaust memory.
func CanReplace(re *regexp.Regexp, text, replacement string) bool {
	const maxMatches, maxResult = 256, 256 << 10
	matches := re.FindAllStringIndex(text, maxMatches+1)
	size := len(text)
	references := strings.Count(replacement, "$")
	for _, m := range matches {
		size += len(replacement) + references*(m[1]-m[0])
	}
	return len(matches) <= maxMatches && size <= maxResult
}

// CountUnicodeClasses counts the Unicode classes in a text, each of which takes as long to parse as hundreds of other
// bytes.
func CountUnicodeClasses(text string) int {
	return strings.Count(text, `\p`) + strings.Count(text, `\P`)
}

// The parser visits every code point of a case-insensitive range, which takes milliseconds for a wide one.
var (
	ignoresCase = regexp.MustCompile(`\(\?[a-zA-Z]*i`)
	wideRange   = regexp.MustCompile(`-(\\x\{|[\x{530}-\x{10ffff}])`)
)

// CountFoldedRanges estimates how many case-insensitive ranges of a text end outside ASCII. Each takes as long to parse
// as hundreds of other bytes.
func CountFoldedRanges(text string) (n int) {
	if !ignoresCase.MatchString(text) {
		return 0
	}
	for i := 1; i < len(text)-1; i++ {
		numeric := text[i] == '\\' && strings.IndexByte("uUx1234567", text[i+1]) >= 0
		if text[i-1] == '-' && (numeric || text[i] >= utf8.RuneSelf) {
			n++
		}
	}
	return n
}

// checkParseCost returns an error for an expression that would be slow to parse.
func checkParseCost(text string) error {
	const maxClasses = 50
	switch {
	case len(text) > 2*MaxLength || CountUnicodeClasses(text) > maxClasses:
		return fmt.Errorf("the regular expressions are too large: they have more than %d steps", maxProgram)
	case ignoresCase.MatchString(text) && wideRange.MatchString(text):
		return errors.New("a regular expression that ignores case cannot have a wide range of Unicode characters")
	}
	return nil
}

// chargeBudget deducts the size of an expression from budget before it is compiled. It returns an error if the
// expression is invalid or exceeds the budget.
func chargeBudget(text string, budget *int) error {
	if err := checkParseCost(text); err != nil {
		return err
	}
	re, err := stabletext.ParseRegexp(text)
	if err != nil {
		return fmt.Errorf("%s is not a regular expression: %w", text, err)
	}
	if *budget -= steps(re); *budget < 0 {
		return fmt.Errorf("the regular expressions are too large: they have more than %d steps", maxProgram)
	}
	return nil
}

// steps estimates the number of instructions that an expression compiles to. It never underestimates by much.
func steps(re *syntax.Regexp) int {
	n := 1 + len(re.Rune)
	if re.Op == syntax.OpCharClass {
		n = 1 + len(re.Rune)/50 // one instruction, with a table
	}
	for _, sub := range re.Sub {
		n = min(n+steps(sub), maxProgram+1)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Max, re.Min+1)
	}
	return min(n, maxProgram+1)
}

// expand converts a text that contains {name:expression} or {name} to a regular expression. found is false if the text
// has no such placeholder, as in an expression with {2,3}.
func expand(text, defaultExpr string) (expression string, found bool) {
	var b strings.Builder
	for {
		start, name, end := placeholder(text)
		if end == 0 {
			b.WriteString(regexp.QuoteMeta(text))
			return b.String(), found
		}
		found = true
		b.WriteString(regexp.QuoteMeta(text[:start]))
		inner := text[start+1+name : end]
		if inner = strings.TrimPrefix(inner, ":"); inner == "" {
			inner = defaultExpr
		}
		b.WriteString("(?:" + inner + ")")
		text = text[end+1:]
	}
}

// placeholder finds the first placeholder in text. It returns its start, the length of its name and the index of its
// closing brace, which is 0 if there is no placeholder.
func placeholder(text string) (start, name, end int) {
	for start = range len(text) {
		if text[start] != '{' || start > 1 && text[start-2] == '\\' && strings.IndexByte("pPx", text[start-1]) >= 0 {
			continue // \p{Greek} and \x{1F600} are regular expression syntax
		}
		rest := text[start+1:]
		name = strings.IndexAny(rest, ":}")
		if name < 1 || !isLetter(rest[0]) && rest[0] != '_' {
			continue
		}
		depth := 1
		for i := range len(rest) {
			switch rest[i] {
			case '{':
				depth++
			case '}':
				depth--
			}
			if depth == 0 {
				return start, name, start + 1 + i
			}
		}
	}
	return 0, 0, 0
}
