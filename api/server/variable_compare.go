package server

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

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
	if c.grant.DeniesVariable(namespace, path) {
		if err := c.checkVariableAccess(state.VariableRead); err != nil {
			return nil, err
		}
	}

	snap := c.s.b.State.Snapshot()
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
