package prereq

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// versionNumber matches the version in a requirement that the version itself meets, such as ">= 1.2".
var versionNumber = regexp.MustCompile(`^\s*(?:>=|<=|=|~>)?\s*(\d[\w.]*)\s*(?:,|$)`)

// satisfyingValue returns a value of the constraint's attribute that meets the constraint, if one is evident.
func satisfyingValue(k state.Constraint) (value string, known bool) {
	switch k.Operand {
	case state.OperandIsSet:
		return "true", true
	case state.OperandSetContainsAny:
		value, _, _ = strings.Cut(k.RTarget, ",")
	case "", "=", "==", "is", ">=", "<=", state.OperandSetContains, "set_contains_all":
		value = k.RTarget
	case "regexp":
		value = matchingText(k.RTarget)
	case ">", "<":
		if n, err := strconv.Atoi(k.RTarget); err == nil {
			value = strconv.Itoa(n + map[string]int{">": 1, "<": -1}[k.Operand])
		}
	case "version", "semver":
		if m := versionNumber.FindStringSubmatch(k.RTarget); m != nil {
			value = m[1]
		}
	}
	return strings.TrimSpace(value), value != "" && !strings.Contains(k.RTarget, "${")
}

// matchingText returns a short text that a regular expression matches, or "" if it finds none.
func matchingText(pattern string) string {
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return ""
	}
	text := sample(tree.Simplify())
	if matches, _ := regexp.MatchString(pattern, text); !matches { // the pattern is valid
		return ""
	}
	return text
}

// sample takes the first alternative of each choice in a regular expression, and repeats as little as possible.
func sample(re *syntax.Regexp) (text string) {
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase != 0 {
			return strings.ToLower(string(re.Rune))
		}
		return string(re.Rune)
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return "1"
	case syntax.OpCharClass:
		for _, r := range "123456789abcdefghijklmnopqrstuvwxyz0ABCDEFGHIJKLMNOPQRSTUVWXYZ-_." {
			for bounds := range slices.Chunk(re.Rune, 2) {
				if bounds[0] <= r && r <= bounds[1] {
					return string(r)
				}
			}
		}
	case syntax.OpCapture, syntax.OpPlus, syntax.OpAlternate:
		return sample(re.Sub[0])
	case syntax.OpConcat:
		for _, sub := range re.Sub {
			text += sample(sub)
		}
	default:
	}
	return text
}

// exampleRange stands for the range of a host network, which jobs do not state. It matches no real address, because a
// guess could publish a private port to the internet.
const exampleRange = "192.0.2.0/24"
