package state

import (
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
)

// maxConditionCost bounds the work of testing all constraints and affinities of a job against one node. A unit is
// about one step of a regular expression; a usual constraint costs between a hundred and a few thousand.
const maxConditionCost = 10_000_000

// conditionsFit reports whether the job's constraints and affinities stay within maxConditionCost. Each has limits of
// its own, but a job may have thousands, and the leader tests them while it schedules for all namespaces.
func (j *Job) conditionsFit() bool {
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
	return left >= 0
}

func (c *Constraint) cost() int {
	const (
		valueSize   = 32 // assumed for a value of the node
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

// regexpCost is the cost of compiling a pattern and matching so many bytes.
func regexpCost(pattern string, bytes int) int {
	const (
		classCost = 20_000  // of a Unicode class
		foldCost  = 500_000 // of a range beyond ASCII that may ignore case: the parser visits each character
	)
	cost := classCost * strings.Count(strings.ToLower(pattern), `\p`)
	wide := strings.Contains(pattern, `\x{`) ||
		strings.ContainsFunc(pattern, func(r rune) bool { return r > unicode.MaxASCII })
	if wide && strings.Contains(pattern, "(?") {
		cost += foldCost * strings.Count(pattern, "-")
	}
	// A value of the node must not turn a pattern that cannot be parsed here into an expensive one.
	steps := len(pattern) * (1 + 1000*min(1, strings.Count(pattern, "{")-strings.Count(pattern, "${")))
	if re, err := syntax.Parse(pattern, syntax.Perl); err == nil {
		if program, err := syntax.Compile(re.Simplify()); err == nil {
			steps = len(program.Inst)
		}
	} else if !strings.Contains(pattern, "${") {
		steps = len(pattern) // it is refused anyway
	}
	if strings.Contains(strings.ToLower(pattern), `\p`) {
		bytes += classCost / 10 // the compiler may copy the class for each step
	}
	return cost + steps*bytes
}
