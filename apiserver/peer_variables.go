package apiserver

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// maxVariablesResponse limits the encrypted size in bytes of the variables that a template reads in one request.
const maxVariablesResponse = 8 << 20

// protoVariables returns variables for a task. It serves only the node of the task's allocation, and only the variables
// that the task may read.
func protoVariables(c *call, req *api.VariablesRequest) (*api.VariablesResponse, error) {
	snap := c.s.b.State.Snapshot()
	a := snap.AllocOn(req.NodeID, req.AllocID)
	if a == nil || a.TerminalClient() {
		return nil, api.NewError(api.CodeForbidden, "", "allocation %s is not running on node %s", req.AllocID,
			req.NodeID)
	}
	found, access, err := taskVariables(snap, a, req)
	if err != nil {
		return nil, err
	}
	resp, size := &api.VariablesResponse{Awaited: map[string][]string{}}, 0
	for _, v := range found {
		if v = snap.VariableFor(a, v.Namespace, v.Path, req.Index); v == nil {
			continue
		}
		if req.Version != 0 {
			if v = variableVersion(snap, v, req.Version); v == nil {
				continue
			}
		}
		if !access.Reads(v.Namespace, v.Path) { // the task may only list it
			listed := api.Variable{VariableMetadata: variableView(snap, v)}
			listed.ModifyIndex = v.ModifyIndex
			resp.Variables = append(resp.Variables, listed)
			continue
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

		if items := c.s.awaitedItems(snap, a, req.Task, decrypted); len(items) > 0 {
			resp.Awaited[v.Path] = items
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

// taskVariables returns the newest versions of the requested variables. A list omits those that the task may not list.
func taskVariables(
	snap *state.Snapshot, a *state.Alloc, req *api.VariablesRequest,
) ([]*state.Variable, *state.TemplateAccess, error) {
	var g *state.TaskGroup
	var t *state.Task
	j := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j != nil {
		g = j.Group(a.TaskGroup)
	}
	if g != nil {
		t = g.Task(req.Task)
	}
	if t == nil && req.Below {
		return nil, nil, nil
	} else if t == nil {
		return nil, nil, api.NewError(api.CodeForbidden, "", "allocation %s has no task %s", a.ID, req.Task)
	}

	access := snap.TemplateAccess(j, g, t)
	namespace, path := varref.Split(req.Path, a.Namespace)
	switch {
	case req.Below && access.Lists(namespace):
		return slices.Collect(access.List(namespace, path)), access, nil
	case req.Below || !access.Reads(namespace, path):
		return nil, nil, errTaskVariable(j, g, t, namespace, path)
	}
	if v := snap.Variable(namespace, path); v != nil {
		return []*state.Variable{v}, access, nil
	}
	return nil, access, nil
}

// errTaskVariable explains why the templates of a task may not use a variable.
func errTaskVariable(j *state.Job, g *state.TaskGroup, t *state.Task, namespace, path string) error {
	switch {
	case namespace != j.Namespace:
		return api.NewError(api.CodeForbidden, "attach one with the --job flag of `drover acl policy apply`",
			"no policy of task %s grants access to %q in namespace %q", t.Name, path, namespace)
	case j.ReadsVariable(g, t, path):
		return api.NewError(api.CodeForbidden, "ask an administrator to change the policy",
			"a policy that is attached to job %s denies task %s the variable %s", j.ID, t.Name, path)
	}
	return api.NewError(api.CodeForbidden,
		"write the variable's path, or its first segments, as a quoted string in the template's data or in meta",
		"no template of task %s references the variable %s, and no policy grants it", t.Name, path)
}
