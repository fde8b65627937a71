package server

import (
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
	canRead := taskCanRead(snap, a, req.Task)
	if !req.Below && !canRead(req.Path) {
		return nil, api.NewError(api.CodeForbidden,
			"write the variable's path, or its first segments, as a quoted string in the template's data or in meta",
			"no template of task %s references the variable %s", req.Task, req.Path)
	}
	resp, size := &api.VariablesResponse{}, 0
	for v := range snap.Variables(a.Namespace, req.Path) {
		if !req.Below && v.Path != req.Path || !canRead(v.Path) {
			continue
		}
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
		resp.Variables = append(resp.Variables, *decrypted)
		if !req.Below {
			break
		}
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

// taskCanRead returns a function that reports whether a task of an allocation may read a variable.
func taskCanRead(snap *state.Snapshot, a *state.Alloc, task string) func(path string) bool {
	j := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil {
		return func(string) bool { return false }
	}
	g := j.Group(a.TaskGroup)
	return func(path string) bool {
		for i := range g.Tasks {
			if t := &g.Tasks[i]; t.Name == task {
				return j.ReadsVariable(g, t, path)
			}
		}
		return false
	}
}
