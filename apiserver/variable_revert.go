package apiserver

import (
	"fmt"
	"maps"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// revertVariable writes an earlier version again. It requires only write access, and omits the items from the response
// if the caller cannot read them.
func revertVariable(c *call) (*api.Variable, error) {
	if err := c.checkVariableAccess(state.VariableWrite); err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	newest := snap.Variable(c.opts.namespace, c.id())
	if newest != nil && !c.query.Has("version") {
		version, err := c.previousValue(snap, newest)
		if err != nil {
			return nil, err
		}
		c.query.Set("version", fmt.Sprint(version))
	}
	v, err := c.variable(snap)
	if err != nil {
		return nil, err
	}
	old, err := c.s.decryptVariable(snap, v)
	if err != nil {
		return nil, err
	}
	out, err := c.writeVariable(variableWrite{items: old.Items, checkIndex: new(newest.LastIndex())})
	if err == nil && !c.grant.Variable(v.Namespace, v.Path, state.VariableRead) {
		out.Items = map[string]string{}
	}
	return out, err
}

// previousValue returns the last version whose items differ from the current ones. Locks added versions with equal
// items before level 5, and a variable that was created by a lock starts without items.
func (c *call) previousValue(snap *state.Snapshot, newest *state.Variable) (version uint64, err error) {
	if newest.Version == 1 {
		return 0, api.NewError(api.CodeConflict, "", "variable %s has only one version", c.id())
	}
	current, err := c.s.decryptVariable(snap, newest)
	if err != nil {
		return 0, err
	}

	for v := range snap.VariableVersions(newest.Namespace, newest.Path) {
		old, err := c.s.decryptVariable(snap, v)
		if err != nil {
			return 0, err
		}
		if len(old.Items) > 0 && !maps.Equal(old.Items, current.Items) {
			return v.Version, nil
		}
	}

	return 0, api.NewError(api.CodeConflict, "write the value with `drover var put`",
		"no stored version of variable %s has a different value", c.id())
}
