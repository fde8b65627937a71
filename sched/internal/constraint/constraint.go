package constraint

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/hashicorp/go-version"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// Check is a compiled constraint that can be evaluated against many nodes.
type Check struct {
	Constraint state.Constraint
	Unique     bool // refers to a per-node attribute, so the result cannot be cached per node class
	match      func(left string, hasLeft bool, right string, hasRight bool) bool
}

// Compile compiles a constraint. It does not handle distinct_hosts and distinct_property, which depend on more than one
// node.
func Compile(c state.Constraint) *Check {
	return &Check{
		Constraint: c,
		Unique:     RefersToUnique(c.LTarget) || RefersToUnique(c.RTarget),
		match:      operation(c),
	}
}

// Lookup returns the value of a node or device attribute such as attr.kernel.name, and reports whether it is set.
type Lookup func(name string) (string, bool)

// Passes reports whether a node or device satisfies the constraint.
func (c *Check) Passes(lookup Lookup) bool {
	left, hasLeft := Interpolate(c.Constraint.LTarget, lookup)
	right, hasRight := Interpolate(c.Constraint.RTarget, lookup)
	return c.match(left, hasLeft, right, hasRight)
}

// String formats the constraint as a user would write it: ${attr.kernel.name} = linux.
func (c *Check) String() string {
	parts := make([]string, 0, 3)
	for _, s := range []string{c.Constraint.LTarget, Operand(c.Constraint.Operand), c.Constraint.RTarget} {
		if s != "" {
			parts = append(parts, s)
		}
	}
	return strings.Join(parts, " ")
}

// Operand returns the canonical spelling of an operator.
func Operand(s string) string {
	switch s {
	case "", "==", "is":
		return state.OperandEqual
	case "not":
		return state.OperandNotEqual
	case "set_contains_all":
		return state.OperandSetContains
	}
	return s
}

// requireBoth wraps a comparison so that it is false if either value is missing.
func requireBoth(f func(left, right string) bool) func(string, bool, string, bool) bool {
	return func(left string, hasLeft bool, right string, hasRight bool) bool {
		return hasLeft && hasRight && f(left, right)
	}
}

// operation returns the function that implements a constraint's operator. An unknown operator matches no node.
func operation(c state.Constraint) func(left string, hasLeft bool, right string, hasRight bool) bool {
	switch Operand(c.Operand) {
	case state.OperandEqual:
		return requireBoth(equal)
	case state.OperandNotEqual: // a missing attribute differs from every value
		return func(l string, hasLeft bool, r string, hasRight bool) bool { return hasLeft != hasRight || !equal(l, r) }
	case state.OperandLess:
		return requireBoth(func(l, r string) bool { return compare(l, r) < 0 })
	case state.OperandLessOrEqual:
		return requireBoth(func(l, r string) bool { return compare(l, r) <= 0 })
	case state.OperandGreater:
		return requireBoth(func(l, r string) bool { return compare(l, r) > 0 })
	case state.OperandGreaterOrEqual:
		return requireBoth(func(l, r string) bool { return compare(l, r) >= 0 })
	case state.OperandRegexp:
		return requireBoth(matcher(c.RTarget))
	case state.OperandVersion:
		return requireBoth(versionMatches)
	case state.OperandSemver:
		return requireBoth(semverMatches)
	case state.OperandSetContains:
		return requireBoth(containsAll)
	case state.OperandSetContainsAny:
		return requireBoth(containsAny)
	case state.OperandIsSet:
		return func(_ string, hasLeft bool, _ string, _ bool) bool { return hasLeft }
	case state.OperandIsNotSet:
		return func(_ string, hasLeft bool, _ string, _ bool) bool { return !hasLeft }
	}
	return requireBoth(func(string, string) bool { return false })
}

// compare orders two values: numerically if both are numbers or amounts of the same kind, and lexically otherwise.
func compare(l, r string) int {
	if !mayBeNumber(l) || !mayBeNumber(r) {
		return strings.Compare(l, r)
	}
	if a, err := strconv.ParseInt(l, 10, 64); err == nil {
		if b, err := strconv.ParseInt(r, 10, 64); err == nil {
			return order.Sign(a < b, a > b)
		}
	}
	if a, err := strconv.ParseFloat(l, 64); err == nil {
		if b, err := strconv.ParseFloat(r, 64); err == nil {
			return order.Sign(a < b, a > b)
		}
	}
	if a, ok := parseAmount(l); ok {
		if b, ok := parseAmount(r); ok && a.kind == b.kind {
			return order.Sign(a.n < b.n, a.n > b.n)
		}
	}
	return strings.Compare(l, r)
}

// mayBeNumber is a cheap test that avoids parsing most strings. Comparisons run for every node class.
func mayBeNumber(s string) bool { return s != "" && strings.IndexByte("0123456789+-.iInN", s[0]) >= 0 }

// equal reports whether two values are equal, taking units into account: 8 GiB equals 8192 MiB.
func equal(l, r string) bool {
	if l == r {
		return true
	}
	a, isAmount := parseAmount(l)
	if !isAmount {
		return false
	}
	b, isAmount := parseAmount(r)
	return isAmount && a == b
}

// matcher returns a function that matches a regular expression. A literal pattern is compiled once. A pattern that
// refers to an attribute is compiled for each node.
func matcher(pattern string) func(left, right string) bool {
	if strings.Contains(pattern, "${") {
		return func(left, right string) bool {
			re, err := regexp.Compile(right)
			return err == nil && re.MatchString(left)
		}
	}
	re, err := regexp.Compile(pattern)
	return func(left, _ string) bool { return err == nil && re.MatchString(left) }
}

// versionMatches reports whether a loosely formatted version satisfies a constraint with the operators =, !=, >, <, >=,
// <= and ~>. A pre-release matches only a constraint that names a pre-release.
func versionMatches(left, right string) bool {
	v, err := version.NewVersion(left)
	if err != nil {
		return false
	}
	c, err := version.NewConstraint(right)
	return err == nil && c.Check(v)
}

// semverMatches reports whether a strict semantic version satisfies a constraint. Versions, including pre-releases, are
// ordered by precedence (semver.org §11).
func semverMatches(left, right string) bool {
	v, err := version.NewSemver(left)
	if err != nil {
		return false
	}
	for part := range strings.SplitSeq(right, ",") {
		part = strings.TrimSpace(part)
		if strings.HasPrefix(part, "~>") { // not part of semver; selects within one major version
			c, err := version.NewConstraint(part)
			if err != nil || !c.Check(v) {
				return false
			}
			continue
		}
		text := strings.TrimLeft(part, "<>=!")
		want, err := version.NewSemver(strings.TrimSpace(text))
		if err != nil {
			return false
		}
		if !satisfies(v.Compare(want), strings.TrimSuffix(part, text)) {
			return false
		}
	}
	return true
}

// satisfies reports whether the result of a comparison satisfies an operator.
func satisfies(c int, op string) bool {
	switch op {
	case "", "=", "==":
		return c == 0
	case "!=":
		return c != 0
	case "<":
		return c < 0
	case "<=":
		return c <= 0
	case ">":
		return c > 0
	case ">=":
		return c >= 0
	}
	return false
}

// Elements returns the set of elements in a comma-separated list.
func Elements(list string) map[string]bool {
	out := map[string]bool{}
	for e := range strings.SplitSeq(list, ",") {
		out[strings.TrimSpace(e)] = true
	}
	return out
}

func containsAll(left, right string) bool {
	have := Elements(left)
	for want := range Elements(right) {
		if !have[want] {
			return false
		}
	}
	return true
}

func containsAny(left, right string) bool {
	have := Elements(left)
	for want := range Elements(right) {
		if have[want] {
			return true
		}
	}
	return false
}

// Interpolate replaces every ${…} in target with the attribute's value. It reports false if an attribute is not set.
func Interpolate(target string, lookup Lookup) (string, bool) {
	if !strings.Contains(target, "${") {
		return target, true
	}
	if name, isReference := strings.CutPrefix(target, "${"); isReference &&
		strings.IndexByte(name, '}') == len(name)-1 {
		return lookup(strings.TrimSpace(name[:len(name)-1]))
	}
	var out strings.Builder
	for {
		before, rest, found := strings.Cut(target, "${")
		out.WriteString(before)
		if !found {
			return out.String(), true
		}
		name, after, closed := strings.Cut(rest, "}")
		value, has := lookup(strings.TrimSpace(name))
		if !closed || !has {
			return "", false
		}
		out.WriteString(value)
		target = after
	}
}

// NodeLookup returns a Lookup for node attributes such as attr.kernel.name, meta.rack or node.datacenter.
func NodeLookup(n *state.Node) Lookup {
	return func(name string) (string, bool) { return nodeValue(n, name) }
}

func nodeValue(n *state.Node, name string) (string, bool) {
	if key, ok := strings.CutPrefix(name, "attr."); ok {
		v, has := n.Attributes[key]
		return v, has
	}
	if key, ok := strings.CutPrefix(name, "meta."); ok {
		v, has := n.Meta[key]
		return v, has
	}
	switch name {
	case "node.unique.id":
		return n.ID, true
	case "node.unique.name":
		return n.Name, true
	case "node.datacenter":
		return n.Datacenter, true
	case "node.class":
		return n.NodeClass, n.NodeClass != ""
	case "node.pool":
		return state.PoolOf(n.NodePool), true
	case "node.region":
		return n.Region, n.Region != ""
	}
	return "", false
}

// RefersToUnique reports whether target refers to a per-node attribute, which is not part of the node's class.
func RefersToUnique(target string) bool {
	return strings.Contains(target, "unique.")
}

// Describe explains why a node does not satisfy the constraint.
func (c *Check) Describe(n *state.Node) string {
	text := fmt.Sprintf("constraint %q is not met", c.String())
	if !strings.Contains(c.Constraint.LTarget, "${") {
		return text
	}
	if left, has := Interpolate(c.Constraint.LTarget, NodeLookup(n)); has {
		return fmt.Sprintf("%s: the value is %q", text, left)
	}
	return text + ": not set on the node"
}
