package jobspecs

import (
	"fmt"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	version "github.com/hashicorp/go-version"

	"github.com/drover-io/drover/internal/values"
)

// conditions normalizes the constraints and affinities of n to attribute, operator and value. It drops constraints that
// have no effect.
func (c *collector) conditions(n *node) {
	n.children = slices.DeleteFunc(n.children, func(k *node) bool {
		return (k.Name() == "constraint" || k.Name() == "affinity") && !c.condition(k, n)
	})
}

// shorthands returns the operators that can be written as an attribute that holds the value.
func shorthands() []string {
	return []string{"regexp", "version", "semver", "set_contains", "set_contains_all", "set_contains_any"}
}

// condition normalizes a constraint or affinity and reports whether to keep it. An invalid one is kept, to avoid
// follow-up errors.
func (c *collector) condition(k, parent *node) bool {
	for _, a := range k.attrs {
		if a.invalid {
			return true
		}
	}
	var used []string
	for _, name := range append(shorthands(), "distinct_hosts", "distinct_property") {
		if k.has(name) {
			used = append(used, name)
		}
	}
	if len(used) > 1 {
		c.errorf(k.attrs[used[0]].at, "%s is already an operator; use one operator per %s", used[0], k.Name())
		return true
	}
	if len(used) == 1 && k.has("operator") && k.str("operator") != used[0] {
		c.warnf(k.attrs["operator"].at, "operator is ignored: %s is already an operator", used[0])
	}
	if len(used) == 1 && !c.expandShorthand(k, used[0]) {
		return false
	}
	canonicalOperator(k)
	if hosts := k.str("operator") == "distinct_hosts"; hosts && k.str("value") == "false" {
		return false
	}
	c.checkCondition(k, parent)
	return true
}

// expandShorthand replaces a shorthand with an operator and its operand. It returns false for distinct_hosts = false.
func (c *collector) expandShorthand(k *node, name string) bool {
	a := k.attrs[name]
	delete(k.attrs, name)
	target := "value"
	switch name {
	case "distinct_hosts":
		if a.value == false {
			return false
		}
		a.value = "true"
	case "distinct_property":
		target = "attribute"
	}
	if k.has(target) && k.attrs[target].value != a.value {
		c.warnf(k.attrs[target].at, "%s is ignored: %s already sets it", target, name)
	}
	k.attrs["operator"] = attr{value: name, at: a.at}
	k.attrs[target] = a
	return true
}

func canonicalOperator(k *node) {
	op := k.attrs["operator"]
	if !k.has("operator") {
		op = attr{value: "=", at: k.at}
	}
	switch op.value {
	case "==", "is":
		op.value = "="
	case "not":
		op.value = "!="
	case "set_contains_all":
		op.value = "set_contains"
	}
	k.attrs["operator"] = op
}

// checkCondition validates a constraint or an affinity and reports errors at their source position. state.Job.Validate
// enforces the same rules for jobs that do not come from a file.
func (c *collector) checkCondition(k, parent *node) {
	op, value := k.str("operator"), k.str("value")
	distinct := strings.HasPrefix(op, "distinct_")
	if weight := k.attrs["weight"]; weight.value == int64(0) {
		c.errorf(weight.at, "a weight of 0 has no effect; write 1 to 100, or -100 to -1 to avoid matching nodes")
	}
	switch {
	case distinct && (parent.Name() == "task" || parent.Name() == "device"):
		c.errorf(k.attrs["operator"].at, "%s is allowed in a job or a group, not in a %s", op, parent.Name())
	case op == "distinct_hosts":
	case k.str("attribute") == "":
		c.errorf(k.at, "the %s has no attribute", k.Name())
	case op == "is_set" || op == "is_not_set":
	case !k.has("value") && !distinct || value == "" && strings.HasPrefix(op, "set_"):
		c.errorf(k.at, "the %s has no value", k.Name())
	case !strings.Contains(value, "${"): // interpolated values are known only on the node
		if problem := c.checkOperand(op, value); problem != "" {
			c.errorf(k.attrs["value"].at, "%s", problem)
		}
	}
}

// checkOperand returns the problem with a constraint's value, or "".
func (c *collector) checkOperand(op, value string) string {
	switch op {
	case "distinct_property":
		if n, err := strconv.Atoi(value); value != "" && (err != nil || n < 1) {
			return fmt.Sprintf("distinct_property needs a number of at least 1, not %q", values.Truncate(value))
		}
	case "version", "semver":
		if _, err := version.NewConstraint(value); err != nil {
			return fmt.Sprintf(`%q is not a version constraint such as ">= 1.2, < 2"`, values.Truncate(value))
		}
	case "regexp":
		if len(value) > MaxRegexpPattern {
			return fmt.Sprintf("the regular expression is %d bytes; the limit is %d", len(value), MaxRegexpPattern)
		}
		if c.patternCost > maxPatternCost { // state.Job.Validate limits their cost before it compiles them
			return ""
		}
		c.patternCost += 1 + strings.Count(value, "-")
		if _, err := syntax.Parse(value, syntax.Perl); err != nil {
			return fmt.Sprintf("invalid regular expression: %v", err)
		}
	}
	return ""
}
