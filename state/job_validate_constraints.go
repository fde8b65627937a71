package state

import (
	"encoding/json"
	"math"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode"

	version "github.com/hashicorp/go-version"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// constraints checks operators and their operands. Interpolated values are not checked, because they depend on the
// node.
func (v validation) constraints(cs []Constraint) {
	v.atMost("constraint", len(cs), maxGroups)
	for i := range cs[:min(len(cs), maxGroups)] {
		v.constraint(&cs[i])
	}
}

func (v validation) constraint(c *Constraint) { v.condition("constraint", c) }

// condition checks the fields that constraints and affinities share. field is the name of the block.
func (v validation) condition(field string, c *Constraint) {
	if len(c.LTarget) > maxMetaBytes || len(c.RTarget) > maxMetaBytes {
		v.errorf(field, "attribute and value must be at most %d bytes", maxMetaBytes)
		return
	}
	if c.LTarget == "" && c.Operand != OperandDistinctHosts {
		v.errorf(field, "operator %q requires an attribute", c.Operand)
	}
	interpolated := strings.Contains(c.RTarget, "${")
	switch c.Operand {
	case OperandEqual, OperandNotEqual, OperandLess, OperandLessOrEqual, OperandGreater, OperandGreaterOrEqual:
	case OperandIsSet, OperandIsNotSet:
	case OperandSetContains, OperandSetContainsAny:
		if c.RTarget == "" {
			v.errorf(field, "operator %q requires a value", c.Operand)
		}
	case OperandRegexp:
		v.regexp(field, c.RTarget, interpolated)
	case OperandVersion, OperandSemver:
		if _, err := version.NewConstraint(c.RTarget); err != nil && !interpolated {
			v.errorf(field, "%q is not a valid version constraint, such as \">= 1.2, < 2.0\": %v", c.RTarget, err)
		}
	case OperandDistinctHosts, OperandDistinctProperty:
		v.distinct(field, c)
	default:
		v.errorf(field, "unknown operator %q", c.Operand)
	}
}

func (v validation) regexp(field, expr string, interpolated bool) {
	if len(expr) > maxRegexpBytes {
		v.errorf(field, "a regular expression must be at most %d bytes, got %d", maxRegexpBytes, len(expr))
		return
	}
	if _, err := stabletext.ParseRegexp(expr); err != nil && !interpolated {
		v.errorf(field, "%q is not a valid regular expression: %v", expr, err)
	}
}

func (v validation) distinct(field string, c *Constraint) {
	if v.task != "" {
		v.errorf(field, "operator %q is only valid in a job or group, not in a task", c.Operand)
	}
	if c.Operand == OperandDistinctHosts || c.RTarget == "" {
		return
	}
	if n, err := strconv.Atoi(c.RTarget); err != nil || n < 1 {
		v.errorf(field, "distinct_property requires a number of at least 1, got %q", c.RTarget)
	}
}

// config accepts values that can be encoded as JSON and are nested at most maxNesting levels deep.
func (v validation) config(m map[string]any) {
	for _, k := range sortedKeys(m) {
		if problem := checkJSON(m[k], 1); problem != "" {
			v.errorf("config."+k, "%s", problem)
		}
	}
}

func checkJSON(value any, depth int) string {
	if depth > maxNesting {
		return "is nested deeper than " + strconv.Itoa(maxNesting) + " levels"
	}
	switch x := value.(type) {
	case nil, bool, string, int, int64, json.Number, []string, map[string]string:
		return ""
	case float64:
		if math.IsNaN(x) || math.IsInf(x, 0) {
			return "is not a finite number"
		}
		return ""
	case []any:
		for _, e := range x {
			if problem := checkJSON(e, depth+1); problem != "" {
				return problem
			}
		}
		return ""
	case map[string]any:
		for _, k := range sortedKeys(x) {
			if problem := checkJSON(x[k], depth+1); problem != "" {
				return problem
			}
		}
		return ""
	case []map[string]any:
		for _, e := range x {
			if problem := checkJSON(e, depth+1); problem != "" {
				return problem
			}
		}
		return ""
	}
	return "is not a JSON value"
}

// maxConditionCost limits the work of evaluating all constraints and affinities of a job against one node. A unit is
// about one step of a regular expression; a typical constraint costs between a hundred and a few thousand.
const maxConditionCost = 10_000_000

// conditionCost adds up the job's constraints and affinities until they exceed maxConditionCost. Each is limited
// individually, but a job may have thousands, and the leader evaluates them while it schedules for all namespaces.
func (j *Job) conditionCost() int {
	left := maxConditionCost
	charge := func(times int, constraints []Constraint, affinities []Affinity) {
		all := slices.Clone(constraints)
		for i := range affinities {
			all = append(all, affinities[i].Constraint())
		}
		for i := 0; i < len(all) && left >= 0; i++ {
			left -= times * all[i].cost()
		}
	}
	charge(max(1, min(len(j.TaskGroups), maxGroups)), j.Constraints, j.Affinities)
	for _, g := range j.TaskGroups {
		charge(1, g.Constraints, g.Affinities)
		for _, t := range g.Tasks {
			charge(1, t.Constraints, t.Affinities)
			for _, d := range t.Resources.Devices {
				charge(1, d.Constraints, d.Affinities)
			}
		}
	}
	return maxConditionCost - left
}

func (c *Constraint) cost() int {
	const (
		valueSize   = 32 // assumed size of an interpolated value
		versionByte = 50 // versions are parsed with regular expressions
	)
	size := func(target string) int { return 1 + len(target) + valueSize*strings.Count(target, "${") }
	switch {
	case c.Operand == OperandVersion, c.Operand == OperandSemver:
		return versionByte * (size(c.LTarget) + size(c.RTarget))
	case c.Operand == OperandRegexp && len(c.RTarget) <= maxRegexpBytes:
		return regexpCost(c.RTarget, valueSize+size(c.LTarget))
	}
	return size(c.LTarget) + size(c.RTarget)
}

// regexpCost returns the cost of compiling a pattern and matching it against the given number of bytes.
func regexpCost(pattern string, bytes int) int {
	const (
		classCost = 20_000  // per Unicode class
		foldCost  = 500_000 // per case-insensitive non-ASCII range; the parser visits each character
	)
	cost := classCost * strings.Count(stabletext.ToLower(pattern), `\p`)
	wide := strings.Contains(pattern, `\x{`) ||
		strings.ContainsFunc(pattern, func(r rune) bool { return r > unicode.MaxASCII })
	if wide && strings.Contains(pattern, "(?") {
		cost += foldCost * strings.Count(pattern, "-")
	}
	// Assume the worst for a pattern that cannot be parsed here, because interpolation could make it expensive.
	steps := len(pattern) * (1 + 1000*min(1, strings.Count(pattern, "{")-strings.Count(pattern, "${")))
	if re, err := stabletext.ParseRegexp(pattern); err == nil {
		if program, err := syntax.Compile(re.Simplify()); err == nil {
			steps = len(program.Inst)
		}
	} else if !strings.Contains(pattern, "${") {
		steps = len(pattern) // validation rejects it anyway
	}
	if strings.Contains(stabletext.ToLower(pattern), `\p`) {
		bytes += classCost / 10 // the compiler may copy the class for each step
	}
	return cost + steps*bytes
}
