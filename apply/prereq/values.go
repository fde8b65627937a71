package prereq

import (
	"net/netip"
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

// exampleRange stands for the range of a host network that cannot be guessed.
const exampleRange = "192.0.2.0/24"

// rangeFor guesses the range of a host network, which jobs do not state. Unless the name is a well-known one, it is the
// subnet of the nodes' addresses, provided that those are private and so expose no port to the internet.
func (c *checker) rangeFor(name string) string {
	switch name = strings.ToLower(name); {
	case slices.Contains([]string{"lo", "local", "localhost"}, name) || strings.Contains(name, "loopback"):
		return "127.0.0.1/32"
	case strings.Contains(name, "tailscale") || name == "tailnet":
		return "100.64.0.0/10"
	}
	var subnet netip.Prefix
	for n := range c.snap.Nodes() {
		ip, err := netip.ParseAddr(n.HostIP)
		if err != nil || !ip.Is4() || !ip.IsPrivate() {
			return exampleRange
		}
		if !subnet.IsValid() {
			subnet = netip.PrefixFrom(ip, 24).Masked()
		}
		for !subnet.Contains(ip) {
			subnet = netip.PrefixFrom(subnet.Addr(), subnet.Bits()-1).Masked()
		}
	}
	if subnet.Bits() < 16 {
		return exampleRange
	}
	return subnet.String()
}
