package apiserver

import (
	"maps"
	"regexp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// appliedVariable matches the paths at which `drover apply` stores the secrets of Compose projects.
var appliedVariable = regexp.MustCompile(`^compose/|^nomad/jobs/.+/env-file/[^/]+$`)

// mayCompare reports whether the caller may learn whether a variable has given values. Without the
// permission to read it, the caller must be able to submit a job that reads it. The caller must also be able to write
// it, unless it is one that an apply has to compare.
func (c *call) mayCompare(snap *state.Snapshot, namespace, path string) bool {
	newJob := snap.TemplateAccess(&state.Job{Namespace: namespace}, &state.TaskGroup{}, &state.Task{})
	jobReads := !c.grant.DeniesVariable(namespace, path) && !newJob.Forbids(namespace, path)
	needed := c.grant.Variable(namespace, path, state.VariableWrite) || appliedVariable.MatchString(path)
	asSubmitter := jobReads && needed && c.grant.Allows(api.CapSubmitJob, namespace)
	return asSubmitter || c.grant.Variable(namespace, path, state.VariableRead)
}

func (c *call) checkComparable(snap *state.Snapshot, namespace, path string) error {
	if c.mayCompare(snap, namespace, path) {
		return nil
	}
	return c.checkAccessTo(namespace, path, state.VariableRead)
}

// compareVariable tells which of the request's items differ from the stored ones. That confirms a guess, so write
// access does not suffice. The route is for those who may submit jobs, and one job can print every value of its
// namespace. Such a job would be in the audit log, so each comparison is too.
func compareVariable(c *call, req *api.Variable) (*api.VariableComparison, error) {
	namespace, path := c.opts.namespace, c.id()
	if err := state.CheckVariablePath(path); err != nil {
		return nil, err
	}
	if namespace == api.AllNamespaces {
		return nil, api.NewError(api.CodeInvalid, "name one namespace", "a variable belongs to a single namespace")
	}

	snap := c.s.b.State.Snapshot()
	if err := c.checkComparable(snap, namespace, path); err != nil {
		return nil, err
	}

	v := snap.Variable(namespace, path)
	if v == nil {
		return &api.VariableComparison{}, nil
	}
	c.audit("variable "+namespace+"/"+path, nil)
	stored, err := c.s.decryptVariable(snap, v)
	if err != nil {
		return nil, err
	}

	out := &api.VariableComparison{
		Version: v.Version, ModifyIndex: v.LastIndex(), Names: slices.Sorted(maps.Keys(stored.Items)),
	}
	for _, name := range out.Names {
		if value, given := req.Items[name]; given && value != stored.Items[name] {
			out.Changed = append(out.Changed, name)
		}
	}
	return out, nil
}
