package rule

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// maxProgram bounds the steps of all regular expressions of a rule: each byte of a request may cost as many. Those that
// people write have less than a hundred.
const maxProgram = 2000

// Regexp compiles an expression as a rule of its own would: within a bound.
func Regexp(text string) (*regexp.Regexp, error) {
	room := maxProgram
	if err := fits(text, &room); err != nil {
		return nil, err
	}
	return regexp.Compile(text)
}

// Steps checks an expression as Regexp does, and returns about how many instructions it compiles to.
func Steps(text string) (int, error) {
	room := maxProgram
	err := fits(text, &room)
	return maxProgram - room, err
}

// CanReplace reports whether re.ReplaceAllString(text, replacement) is sure to be cheap and short. A few replacements
// in a row that each double a path would otherwise exhaust memory.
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

// Classes counts the Unicode classes in a text, each of which takes as long to parse as hundreds of other bytes.
func Classes(text string) int { return strings.Count(text, `\p`) + strings.Count(text, `\P`) }

// The parser visits every code point of a range that ignores case: milliseconds for each wide one.
var (
	ignoresCase = regexp.MustCompile(`\(\?[a-zA-Z]*i`)
	wideRange   = regexp.MustCompile(`-(\\x\{|[\x{530}-\x{10ffff}])`)
)

// parsable refuses an expression that would take long to parse.
func parsable(text string) error {
	const maxClasses = 50
	switch {
	case len(text) > 2*MaxLength || Classes(text) > maxClasses:
		return fmt.Errorf("the regular expressions are too large: they have more than %d steps", maxProgram)
	case ignoresCase.MatchString(text) && wideRange.MatchString(text):
		return errors.New("a regular expression that ignores case cannot have a wide range of Unicode characters")
	}
	return nil
}

// fits takes the size of an expression from the room that is left, before anything of that size is made.
func fits(text string, room *int) error {
	if err := parsable(text); err != nil {
		return err
	}
	re, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return fmt.Errorf("%s is not a regular expression: %w", text, err)
	}
	if *room -= steps(re); *room < 0 {
		return fmt.Errorf("the regular expressions are too large: they have more than %d steps", maxProgram)
	}
	return nil
}

// steps is about how many instructions an expression compiles to, never much fewer.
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

// expand turns a text with {name:expression} or {name} in it into a regular expression; found is false for a text
// without them, such as an expression with {2,3}.
func expand(text, anything string) (expression string, found bool) {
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
			inner = anything
		}
		b.WriteString("(?:" + inner + ")")
		text = text[end+1:]
	}
}

// placeholder finds the first: where it begins, how long its name is, and where its closing brace is, 0 for none.
func placeholder(text string) (start, name, end int) {
	for start = range len(text) {
		if text[start] != '{' || start > 1 && text[start-2] == '\\' && strings.IndexByte("pPx", text[start-1]) >= 0 {
			continue // \p{Greek} and \x{1F600} are expressions of their own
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
