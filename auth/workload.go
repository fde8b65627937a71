package auth

import (
	"fmt"
	"iter"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// implicitRights are the permissions that a task has without any policy: reading the services of its namespace and the
// variables that are named after it. They are separate from the rules, because a rule for the task's namespace would
// hide the rules of its policies for "*".
type implicitRights struct {
	namespace string // "" for a caller that is not a task
	variables []string
}

// Workload returns the rights of a task: the implicit ones and those of the policies that are attached to it.
func (c *RightsCache) Workload(snap *state.Snapshot, task state.JobACL) *Rights {
	r := *c.get(snap, fmt.Sprintf("task %q", task), WorkloadPolicies(snap, task))
	path := state.JobVariables
	r.implicit = implicitRights{namespace: task.Namespace, variables: []string{path}}
	for _, part := range []string{task.JobID, task.Group, task.Task} {
		path += "/" + part
		r.implicit.variables = append(r.implicit.variables, path)
	}
	return &r
}

// WorkloadPolicies yields the policies that are attached to a task.
func WorkloadPolicies(snap *state.Snapshot, task state.JobACL) iter.Seq[*state.ACLPolicy] {
	return func(yield func(*state.ACLPolicy) bool) {
		for p := range snap.ACLPolicies() {
			if p.JobACL.Covers(task) && !yield(p) {
				return
			}
		}
	}
}

// Services reports whether r allows reading the services of a namespace.
func (r *Rights) Services(namespace string) bool {
	return r.Allows(api.CapReadJob, namespace) || r.implicitIn(namespace)
}

// implicitIn reports whether the caller is a task of the namespace, and no policy denies it that namespace.
func (r *Rights) implicitIn(namespace string) bool {
	if namespace == "" || namespace != r.implicit.namespace {
		return false
	}
	n := r.forNamespace(namespace)
	return n == nil || !n.denied
}

// implicitVariable reports whether the implicit rights allow an operation on a variable that no policy denies.
func (r *Rights) implicitVariable(namespace, path, op string) bool {
	if op != state.VariableRead && op != state.VariableList || !r.implicitIn(namespace) ||
		!slices.Contains(r.implicit.variables, path) {
		return false
	}
	return !r.variables.Revokes(namespace, path)
}
