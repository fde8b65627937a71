package server

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// maxVariablesResponse limits the encrypted size in bytes of the variables that a template reads in one request.
const maxVariablesResponse = 8 << 20

// protoVariables returns variables for a task. It serves only the node of the task's allocation, and only the variables
// that the task may read.
func protoVariables(c *call, req *api.VariablesRequest) (*api.VariablesResponse, error) {
	snap := c.s.b.State.Snapshot()
	a := snap.Alloc(req.AllocID)
	if a == nil || a.NodeID != req.NodeID || a.TerminalClient() {
		return nil, api.NewError(api.CodeForbidden, "", "allocation %s is not running on node %s", req.AllocID,
			req.NodeID)
	}
	found, err := taskVariables(snap, a, req)
	if err != nil {
		return nil, err
	}
	resp, size := &api.VariablesResponse{}, 0
	for _, v := range found {
		v = snap.VariableAt(a.Namespace, v.Path, max(a.ReadsAt(), req.Index))
		if req.Version != 0 {
			if v = variableVersion(snap, v, req.Version); v == nil {
				continue
			}
		}
		if size += len(v.Sealed); size > maxVariablesResponse {
			return nil, api.NewError(api.CodeInvalid, "read fewer variables at a time",
				"the variables under %q exceed %d MiB", req.Path, maxVariablesResponse>>20)
		}
		decrypted, err := c.s.decryptVariable(snap, v)
		if err != nil {
			return nil, err
		}
		decrypted.ModifyIndex = v.ModifyIndex // tasks depend on the items, not on the lock
		resp.Variables = append(resp.Variables, *decrypted)
	}
	return resp, nil
}

// variableVersion returns another version of a variable, or nil if it is not retained.
func variableVersion(snap *state.Snapshot, of *state.Variable, version uint64) *state.Variable {
	for v := range snap.VariableVersions(of.Namespace, of.Path) {
		if v.Version == version {
			return v
		}
	}
	return nil
}

// taskVariables returns the newest versions of the requested variables. A list omits those that the task may not read.
func taskVariables(snap *state.Snapshot, a *state.Alloc, req *api.VariablesRequest) ([]*state.Variable, error) {
	var g *state.TaskGroup
	var t *state.Task
	j := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j != nil {
		g = j.Group(a.TaskGroup)
	}
	if g != nil {
		t = g.Task(req.Task)
	}
	switch {
	case req.Below && t == nil:
		return nil, nil
	case req.Below:
		return slices.Collect(snap.VariablesOfTask(j, g, t, req.Path)), nil
	case t == nil || !j.ReadsVariable(g, t, req.Path):
		return nil, api.NewError(api.CodeForbidden,
			"write the variable's path, or its first segments, as a quoted string in the template's data or in meta",
			"no template of task %s references the variable %s", req.Task, req.Path)
	}
	if v := snap.Variable(a.Namespace, req.Path); v != nil {
		return []*state.Variable{v}, nil
	}
	return nil, nil
}
