package apiserver

import (
	"errors"
	"maps"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// patchVariable changes some items of a variable. It requires only write access, so neither its response nor its errors
// contain stored items.
func patchVariable(c *call, patch *api.VariablePatch) (*api.VariableMetadata, error) {
	if err := c.checkVariableAccess(state.VariableWrite); err != nil {
		return nil, err
	}
	if err := checkPatch(c.id(), patch); err != nil {
		return nil, err
	}
	cas, err := c.cas()
	if err != nil {
		return nil, err
	}

	// Patches take turns, because a burst of them would use up each other's attempts.
	unlock, err := c.s.variablePatches.LockContext(c.ctx, c.opts.namespace+"/"+c.id())
	if err != nil {
		return nil, err
	}
	defer unlock()

	for try := 0; ; try++ {
		out, err := c.tryPatch(patch, cas)
		if err == nil {
			return &out.VariableMetadata, nil
		}

		overtaken := cas == nil && errors.Is(err, state.ErrIndexMismatch)
		if !overtaken || try == maxEncryptAttempts {
			return nil, err
		}
	}
}

func checkPatch(path string, patch *api.VariablePatch) error {
	for _, name := range patch.Remove {
		if _, set := patch.Set[name]; set {
			return api.NewError(api.CodeInvalid, "", "variable %s: item %.100q is both set and removed", path, name)
		}
	}

	switch {
	case len(patch.Set) > 0:
		return checkItems(path, patch.Set)
	case len(patch.Remove) == 0:
		return api.NewError(api.CodeInvalid, `send {"Set": {"name": "value"}}`, "Set or Remove is required")
	}
	return nil
}

// tryPatch applies a patch to the current items, and fails if they change before the result is committed.
func (c *call) tryPatch(patch *api.VariablePatch, cas *uint64) (*api.Variable, error) {
	snap := c.s.b.State.Snapshot()
	items, index := map[string]string{}, uint64(0)
	if old := snap.Variable(c.opts.namespace, c.id()); old != nil {
		current, err := c.s.decryptVariable(snap, old)
		if err != nil {
			return nil, err
		}
		maps.Copy(items, current.Items)
		index = old.LastIndex()
	} else if len(patch.Remove) > 0 {
		return nil, errVariableNotFound(c.opts.namespace, c.id())
	}

	// For a repeated request, the state machine returns the first result and ignores the items.
	if _, repeated := snap.Answered(c.requestID); repeated {
		return c.tryWriteVariable(variableWrite{items: items, checkIndex: &index, always: true})
	}

	if cas != nil && *cas != index {
		return nil, api.NewError(api.CodeConflict, "see "+c.command("var history", c.id()),
			"variable %q is at index %d, not %d", c.id(), index, *cas)
	}
	if err := c.applyPatch(patch, items); err != nil {
		return nil, err
	}

	// An unchanged version would tell a caller who may not read that it has guessed an item's value.
	mayRead := c.grant.Variable(c.opts.namespace, c.id(), state.VariableRead)
	return c.writeVariable(variableWrite{items: items, checkIndex: &index, always: !mayRead})
}

func (c *call) applyPatch(patch *api.VariablePatch, items map[string]string) error {
	for _, name := range patch.Remove {
		if _, exists := items[name]; !exists {
			return api.NewError(api.CodeNotFound, "", "variable %s has no item %.100q", c.id(), name)
		}
	}

	for _, name := range patch.Remove {
		delete(items, name)
	}
	maps.Copy(items, patch.Set)

	switch {
	case len(items) == 0:
		return api.NewError(api.CodeInvalid, "delete it with "+c.command("var purge", c.id()),
			"variable %s would have no items left", c.id())
	case checkItems(c.id(), items) != nil: // its error includes the size of the other items
		return api.NewError(api.CodeInvalid, "split it into several variables",
			"variable %s would exceed the limit of %d bytes", c.id(), state.MaxVariableBytes)
	}
	return nil
}
