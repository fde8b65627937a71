package sched

import (
	"fmt"
	"strconv"

	"github.com/drover-io/drover/state"
)

// distinctLimit limits how many allocations may share a node (distinct_hosts) or an attribute value
// (distinct_property).
type distinctLimit struct {
	hosts  bool
	scope  string // group whose allocations count; "" for the whole job
	target string // attribute of distinct_property
	max    int
}

// distinctLimits returns the job-level and group-level limits that apply to a group.
func distinctLimits(job *state.Job, g *state.TaskGroup) []*distinctLimit {
	var out []*distinctLimit
	add := func(cs []state.Constraint, scope string) {
		for _, c := range cs {
			switch c.Operand {
			case state.OperandDistinctHosts:
				if state.OnEveryNode(job.Type) {
					continue // each group runs once per node anyway
				}
				if on, err := strconv.ParseBool(c.RTarget); err != nil || on {
					out = append(out, &distinctLimit{hosts: true, scope: scope, max: 1})
				}
			case state.OperandDistinctProperty:
				n, err := strconv.Atoi(c.RTarget)
				if err != nil || n < 1 {
					n = 1
				}
				out = append(out, &distinctLimit{scope: scope, target: c.LTarget, max: n})
			}
		}
	}
	add(job.Constraints, "")
	add(g.Constraints, g.Name)
	return out
}

func isDistinctConstraint(c state.Constraint) bool {
	return c.Operand == state.OperandDistinctHosts || c.Operand == state.OperandDistinctProperty
}

func (l *distinctLimit) filter() string {
	if l.hosts {
		return filterHosts
	}
	return filterProperty
}

type distinctFilter struct{}

func (distinctFilter) rejects(spec *groupSpec, n *candidateNode) (out []reason) {
	if n.layout == nil {
		return nil
	}
	for _, l := range spec.limits {
		switch count, known := n.layout.countFor(l, n.pos); {
		case !known:
			out = append(out, unsetProperty{l})
		case count >= l.max:
			out = append(out, atLimit{l})
		}
	}
	return out
}

type unsetProperty struct{ *distinctLimit }

func (r unsetProperty) text(*groupSpec) string { return r.target + " is not set" }
func (r unsetProperty) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("set %s on nodes, or remove distinct_property from group %s", r.target,
		spec.group.Name), len(nodes)
}

type atLimit struct{ *distinctLimit }

func (r atLimit) text(*groupSpec) string {
	if r.hosts {
		return "node already has an allocation"
	}
	return fmt.Sprintf("value of %s already has %d allocations", r.target, r.max)
}

func (r atLimit) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	if r.hosts {
		return fmt.Sprintf("remove distinct_hosts from group %s, or add nodes", spec.group.Name), len(nodes)
	}
	return fmt.Sprintf("raise distinct_property %s of group %s to %d", r.target, spec.group.Name, r.max+1), len(nodes)
}
