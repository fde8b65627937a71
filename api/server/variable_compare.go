package server

import (
	"maps"
	"regexp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// appliedVariable matches the paths at which `drover apply` stores the secrets of Compose projects.
var appliedVariable = regexp.MustCompile(`^compose/|^nomad/jobs/.+/env-file/[^/]+$`)

// mayGuess reports whether a caller who submits jobs may compare a variable without the permission to read it. A new
// job must be able to read it. Unless the caller may write it, it must also be one that an apply has to compare.
func (c *call) mayGuess(snap *state.Snapshot, namespace, path string) bool {
	newJob := snap.TemplateAccess(&state.Job{Namespace: namespace}, &state.TaskGroup{}, &state.Task{})
	if c.grant.DeniesVariable(namespace, path) || newJob.Forbids(namespace, path) {
		return false
	}
	return c.grant.Variable(namespace, path, state.VariableWrite) || appliedVariable.MatchString(path)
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
	if !c.mayGuess(snap, namespace, path) {
		if err := c.checkVariableAccess(state.VariableRead); err != nil {
			return nil, err
		}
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
