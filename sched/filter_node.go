package sched

import (
	"fmt"
	"path"
	"strings"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

type statusFilter struct{}

func (statusFilter) terms(*groupSpec) []string { return nil }

func (statusFilter) rejects(_ *groupSpec, n *candidateNode) []reason {
	switch {
	case n.node.Removed():
		return []reason{removedNode{}}
	case n.node.Status != state.NodeStatusReady:
		return []reason{badStatus{n.node.Status}}
	case n.node.HasCondition(state.ConditionDiskFailing):
		return []reason{failingDisk{}}
	case n.node.Level < feature.MinLevel: // it would ignore settings of the job
		return []reason{oldAgent{}}
	}
	return nil
}

type failingDisk struct{}

func (failingDisk) filter() string         { return filterStatus }
func (failingDisk) text(*groupSpec) string { return "node cannot write to its disk" }
func (failingDisk) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "repair the disks of nodes", len(nodes)
}

type oldAgent struct{}

func (oldAgent) filter() string         { return filterStatus }
func (oldAgent) text(*groupSpec) string { return "node's agent is too old" }
func (oldAgent) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "upgrade the agents of nodes", len(nodes)
}

type removedNode struct{}

func (removedNode) filter() string         { return filterStatus }
func (removedNode) text(*groupSpec) string { return "node was removed" }
func (removedNode) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "add nodes in place of those that were removed", len(nodes)
}

type badStatus struct{ status string }

func (badStatus) filter() string           { return filterStatus }
func (r badStatus) text(*groupSpec) string { return "node is " + r.status }
func (r badStatus) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "recover nodes that are " + r.status, len(nodes)
}

type eligibilityFilter struct{}

func (eligibilityFilter) terms(*groupSpec) []string { return nil }

func (eligibilityFilter) rejects(_ *groupSpec, n *candidateNode) []reason {
	if n.node.Eligibility == state.NodeEligible {
		return nil
	}
	return []reason{ineligible{}}
}

type ineligible struct{}

func (ineligible) filter() string         { return filterEligibility }
func (ineligible) text(*groupSpec) string { return "node is not eligible for scheduling" }
func (ineligible) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "enable scheduling on nodes: drover node eligibility --enable ID", len(nodes)
}

type poolFilter struct{}

func (poolFilter) terms(spec *groupSpec) []string { return []string{state.PoolOf(spec.job.NodePool)} }

func (poolFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if inPool(spec.job.NodePool, n.node.NodePool) {
		return nil
	}
	return []reason{otherPool{}}
}

// inPool reports whether a job's pool includes a node's pool. The pool "all" includes every node.
func inPool(job, node string) bool {
	return state.PoolOf(job) == state.NodePoolAll || state.PoolOf(job) == state.PoolOf(node)
}

type otherPool struct{}

func (otherPool) filter() string { return filterPool }
func (otherPool) text(spec *groupSpec) string {
	return fmt.Sprintf("job requires node pool %q", state.PoolOf(spec.job.NodePool))
}
func (r otherPool) textOn(spec *groupSpec, n *candidateNode) string {
	return fmt.Sprintf("node pool: %s, node is in %q", r.text(spec), state.PoolOf(n.node.NodePool))
}
func (otherPool) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	pool, same := state.PoolOf(nodes[0].node.NodePool), 0
	for _, n := range nodes {
		if state.PoolOf(n.node.NodePool) == pool {
			same++
		}
	}
	return fmt.Sprintf("run the job in node pool %q", pool), same
}

type datacenterFilter struct{}

func (datacenterFilter) terms(spec *groupSpec) []string { return spec.job.Datacenters }

func (datacenterFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if inDatacenter(spec.job, n.node.Datacenter) {
		return nil
	}
	return []reason{otherDatacenter{n.node.Datacenter}}
}

// inDatacenter reports whether one of the job's patterns matches the datacenter. A job without patterns matches all.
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
func (r otherDatacenter) text(spec *groupSpec) string {
	return fmt.Sprintf("datacenter %q is not among the job's datacenters: %s", r.name,
		strings.Join(spec.job.Datacenters,
			", "))
}
func (r otherDatacenter) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("add %q to the job's datacenters", r.name), len(nodes)
}

type driverFilter struct{}

func (driverFilter) terms(spec *groupSpec) []string { return spec.drivers }

func (driverFilter) rejects(spec *groupSpec, n *candidateNode) (out []reason) {
	for _, name := range spec.drivers {
		if problem := driverProblem(n.node, name); problem != "" {
			out = append(out, badDriver{name, problem})
		}
	}
	return out
}

// rawExec is part of the exec driver. A node lists it only to refuse it.
const rawExec = "raw_exec"

// Why a node does not have a driver.
const (
	driverDisabled = "disabled" // by the agent's configuration
	driverMissing  = "missing"  // the node lacks what the driver needs
)

// driverProblem returns why a node cannot use a driver, or "" if it can.
func driverProblem(n *state.Node, driver string) string {
	info, known := n.Drivers[driver]
	switch {
	case !known && driver == rawExec:
	case !known, driver == rawExec && !info.Detected:
		return driverDisabled
	case !info.Detected:
		return driverMissing
	case !info.Healthy:
		return "unhealthy"
	}
	return ""
}

type badDriver struct{ name, problem string }

func (badDriver) filter() string           { return filterDriver }
func (r badDriver) text(*groupSpec) string { return fmt.Sprintf("driver %q is %s", r.name, r.problem) }
func (r badDriver) textOn(spec *groupSpec, n *candidateNode) string {
	if reason := n.node.Drivers[r.name].HealthDescription; reason != "" {
		return r.text(spec) + ": " + reason
	}
	return r.text(spec)
}
func (r badDriver) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	if r.problem == driverDisabled {
		return fmt.Sprintf("enable driver %q in the configuration of the nodes", r.name), len(nodes)
	}
	return fmt.Sprintf("fix driver %q on the nodes where it is %s", r.name, r.problem), len(nodes)
}

type constraintFilter struct{}

func (constraintFilter) terms(spec *groupSpec) (out []string) {
	for _, c := range spec.checks {
		out = append(out, c.Constraint.LTarget, c.Constraint.Operand, c.Constraint.RTarget)
	}
	return out
}

func (constraintFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	return failedChecks(spec.checks, n.node)
}

// uniqueFilter evaluates constraints on per-node attributes.
type uniqueFilter struct{}

func (uniqueFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	return failedChecks(spec.uniqueChecks, n.node)
}

func failedChecks(checks []*constraint.Check, n *state.Node) (out []reason) {
	if len(checks) == 0 {
		return nil
	}
	lookup := constraint.NodeLookup(n)
	for _, c := range checks {
		if !c.Passes(lookup) {
			out = append(out, failedConstraint{c})
		}
	}
	return out
}

type failedConstraint struct{ *constraint.Check }

func (failedConstraint) filter() string { return filterConstraint }
func (r failedConstraint) text(*groupSpec) string {
	return fmt.Sprintf("constraint %q is not met", r.Check)
}
func (r failedConstraint) textOn(_ *groupSpec, n *candidateNode) string { return r.Describe(n.node) }
func (r failedConstraint) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("remove constraint %q from group %s", r.Check, spec.group.Name), len(nodes)
}

// metaRemedy suggests the node metadata that would satisfy the constraint. It returns "" for other constraints.
func (r failedConstraint) metaRemedy() string {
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
