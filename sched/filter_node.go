package sched

import (
	"fmt"
	"path"
	"strings"

	"github.com/drover-io/drover/state"
)

type statusFilter struct{}

func (statusFilter) terms(*ask) []string { return nil }

func (statusFilter) rejects(_ *ask, n *site) []reason {
	if n.node.Status == state.NodeStatusReady {
		return nil
	}
	return []reason{badStatus{n.node.Status}}
}

type badStatus struct{ status string }

func (badStatus) filter() string     { return filterStatus }
func (r badStatus) text(*ask) string { return "node is " + r.status }
func (r badStatus) remedy(_ *ask, nodes []*site) (string, int) {
	return "recover nodes that are " + r.status, len(nodes)
}

type eligibilityFilter struct{}

func (eligibilityFilter) terms(*ask) []string { return nil }

func (eligibilityFilter) rejects(_ *ask, n *site) []reason {
	if n.node.Eligibility == state.NodeEligible {
		return nil
	}
	return []reason{ineligible{}}
}

type ineligible struct{}

func (ineligible) filter() string   { return filterEligibility }
func (ineligible) text(*ask) string { return "node is not eligible for scheduling" }
func (ineligible) remedy(_ *ask, nodes []*site) (string, int) {
	return "enable scheduling on nodes: drover node eligibility --enable ID", len(nodes)
}

type poolFilter struct{}

func (poolFilter) terms(a *ask) []string { return []string{state.PoolOf(a.job.NodePool)} }

func (poolFilter) rejects(a *ask, n *site) []reason {
	if inPool(a.job.NodePool, n.node.NodePool) {
		return nil
	}
	return []reason{otherPool{}}
}

// inPool reports whether a job of one pool may use a node of another. The pool "all" is every node.
func inPool(job, node string) bool {
	return state.PoolOf(job) == state.NodePoolAll || state.PoolOf(job) == state.PoolOf(node)
}

type otherPool struct{}

func (otherPool) filter() string { return filterPool }
func (otherPool) text(a *ask) string {
	return fmt.Sprintf("job requires node pool %q", state.PoolOf(a.job.NodePool))
}
func (r otherPool) here(a *ask, n *site) string {
	return fmt.Sprintf("node pool: %s, node is in %q", r.text(a), state.PoolOf(n.node.NodePool))
}
func (otherPool) remedy(_ *ask, nodes []*site) (string, int) {
	pool, same := state.PoolOf(nodes[0].node.NodePool), 0
	for _, n := range nodes {
		if state.PoolOf(n.node.NodePool) == pool {
			same++
		}
	}
	return fmt.Sprintf("run the job in node pool %q", pool), same
}

type datacenterFilter struct{}

func (datacenterFilter) terms(a *ask) []string { return a.job.Datacenters }

func (datacenterFilter) rejects(a *ask, n *site) []reason {
	if inDatacenter(a.job, n.node.Datacenter) {
		return nil
	}
	return []reason{otherDatacenter{n.node.Datacenter}}
}

// inDatacenter reports whether one of the job's globs names the datacenter. A job without any runs everywhere.
func inDatacenter(job *state.Job, dc string) bool {
	for _, glob := range job.Datacenters {
		if ok, err := path.Match(glob, dc); glob == dc || ok && err == nil {
			return true
		}
	}
	return len(job.Datacenters) == 0
}

type otherDatacenter struct{ name string }

func (otherDatacenter) filter() string { return filterDatacenter }
func (r otherDatacenter) text(a *ask) string {
	return fmt.Sprintf("datacenter %q is not one of the job's: %s", r.name, strings.Join(a.job.Datacenters, ", "))
}
func (r otherDatacenter) remedy(_ *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("add %q to the job's datacenters", r.name), len(nodes)
}

type driverFilter struct{}

func (driverFilter) terms(a *ask) []string { return a.drivers }

func (driverFilter) rejects(a *ask, n *site) (out []reason) {
	for _, name := range a.drivers {
		if trouble := driverTrouble(n.node, name); trouble != "" {
			out = append(out, badDriver{name, trouble})
		}
	}
	return out
}

// driverTrouble says why a node cannot run tasks of a driver, "" when it can.
func driverTrouble(n *state.Node, driver string) string {
	info, known := n.Drivers[driver]
	switch {
	case !known || !info.Detected:
		return "missing"
	case !info.Healthy:
		return "unhealthy"
	}
	return ""
}

type badDriver struct{ name, trouble string }

func (badDriver) filter() string     { return filterDriver }
func (r badDriver) text(*ask) string { return fmt.Sprintf("driver %q is %s", r.name, r.trouble) }
func (r badDriver) here(a *ask, n *site) string {
	if why := n.node.Drivers[r.name].HealthDescription; why != "" {
		return r.text(a) + ": " + why
	}
	return r.text(a)
}
func (r badDriver) remedy(_ *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("repair driver %q on nodes: it is %s", r.name, r.trouble), len(nodes)
}

type constraintFilter struct{}

func (constraintFilter) terms(a *ask) (out []string) {
	for _, c := range a.checks {
		out = append(out, c.Constraint.LTarget, c.Constraint.Operand, c.Constraint.RTarget)
	}
	return out
}

func (constraintFilter) rejects(a *ask, n *site) []reason { return failedChecks(a.checks, n.node) }

// uniqueFilter asks constraints about what differs from node to node.
type uniqueFilter struct{}

func (uniqueFilter) rejects(a *ask, n *site) []reason { return failedChecks(a.uniques, n.node) }

func failedChecks(checks []*constraint.Check, n *state.Node) (out []reason) {
	if len(checks) == 0 {
		return nil
	}
	look := constraint.NodeLook(n)
	for _, c := range checks {
		if !c.Passes(look) {
			out = append(out, failedConstraint{c})
		}
	}
	return out
}

type failedConstraint struct{ *constraint.Check }

func (failedConstraint) filter() string                { return filterConstraint }
func (r failedConstraint) text(*ask) string            { return fmt.Sprintf("constraint %q is not met", r.Check) }
func (r failedConstraint) here(_ *ask, n *site) string { return r.Describe(n.node) }
func (r failedConstraint) remedy(a *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("remove constraint %q from group %s", r.Check, a.group.Name), len(nodes)
}

// label is what an operator could write into the configuration of nodes that fail a constraint about their meta, "" for
// others.
func (r failedConstraint) label() string {
	c := r.Constraint
	key, isMeta := strings.CutPrefix(strings.TrimSpace(c.LTarget), "${meta.")
	key, closed := strings.CutSuffix(key, "}")
	if !isMeta || !closed || strings.Contains(c.RTarget, "${") {
		return ""
	}
	switch constraint.Operand(c.Operand) {
	case state.OperandEqual:
		return fmt.Sprintf("set %s = %q in the client meta of nodes", key, c.RTarget)
	case state.OperandIsSet:
		return fmt.Sprintf("set %s in the client meta of nodes", key)
	}
	return ""
}
