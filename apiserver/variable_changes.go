package apiserver

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// maxAppliedVariables limits the variables of an apply request.
const maxAppliedVariables = 1000

// keyChanges compares the items of a variable's next version with the stored ones. It returns nil, which stands for all
// keys, unless the variable is that of a Kubernetes Secret or ConfigMap.
func (s *Server) keyChanges(snap *state.Snapshot, next *state.Variable, items map[string]string) *state.KeyChanges {
	forPods := strings.HasPrefix(next.Path, "secrets/") || strings.HasPrefix(next.Path, "configmaps/")
	if !forPods {
		return nil
	}

	var before map[string]string
	if old := snap.Variable(next.Namespace, next.Path); old != nil {
		stored, err := s.decryptVariable(snap, old)
		if err != nil {
			return nil // the write repairs the variable
		}
		before = stored.Items
	}

	ids := differentKeys(next.Path, before, items)
	return &state.KeyChanges{IDs: ids, Restored: s.restoredKeys(snap, next, items, ids)}
}

// restoredKeys returns KeyChanges.Restored for the changed keys of a variable's next version.
func (s *Server) restoredKeys(
	snap *state.Snapshot, next *state.Variable, items map[string]string, changed []string,
) map[string]uint64 {
	restored := map[string]uint64{}
	for version := range snap.VariableVersions(next.Namespace, next.Path) {
		stored, err := s.decryptVariable(snap, version)
		if err != nil {
			break // like a version that is no longer stored
		}

		different := differentKeys(next.Path, stored.Items, items)
		for _, id := range changed {
			_, differs := slices.BinarySearch(different, id)
			if _, found := restored[id]; !found && !differs {
				restored[id] = version.ValueIndex(id)
			}
		}
	}
	return restored
}

// differentKeys returns the sorted IDs of the keys in which two versions of a variable differ.
func differentKeys(path string, before, after map[string]string) (ids []string) {
	compare := func(a, b map[string]string) {
		for name, value := range a {
			if other, found := b[name]; (!found || other != value) && name != varref.Placeholder {
				ids = append(ids, state.VariableKeyID(path, strings.TrimSuffix(name, varref.BinarySuffix)))
			}
		}
	}
	compare(before, after)
	compare(after, before)

	slices.Sort(ids)
	return slices.Compact(ids)
}

// sealApplied authorizes and encrypts the variables of an apply request.
func (c *call) sealApplied(snap *state.Snapshot, all []api.ApplyVariable) (writes []state.PutVariable, err error) {
	if len(all) > maxAppliedVariables {
		return nil, api.NewError(api.CodeTooLarge, "apply them in several batches",
			"the request has %d variables, the limit is %d", len(all), maxAppliedVariables)
	}

	for _, v := range all {
		// A plan reveals whether a value equals the stored one, so writing alone is not enough.
		err := errs.First(c.checkAccessTo(v.Namespace, v.Path, state.VariableWrite),
			c.checkComparable(snap, v.Namespace, v.Path))
		if err == nil {
			v.Items, err = c.appliedItems(snap, v)
		}
		if err != nil {
			return nil, err
		}
		if !c.grant.Variable(v.Namespace, v.Path, state.VariableRead) {
			c.audit("variable "+v.Namespace+"/"+v.Path, nil) // as for compareVariable
		}

		next, err := c.sealNext(snap, v)
		if err != nil {
			return nil, err
		}
		writes = append(writes,
			state.PutVariable{Variable: next, CheckIndex: &v.ModifyIndex, Changes: c.s.keyChanges(snap, next, v.Items)})
	}
	return writes, nil
}

// appliedItems returns the items of a variable's next version.
func (c *call) appliedItems(snap *state.Snapshot, v api.ApplyVariable) (map[string]string, error) {
	old := snap.Variable(v.Namespace, v.Path)
	if !v.Merge || old == nil {
		return v.Items, checkItems(v.Path, v.Items)
	}

	stored, err := c.s.decryptVariable(snap, old)
	if err != nil {
		return nil, err
	}
	items := maps.Clone(stored.Items)
	maps.Copy(items, v.Items)
	delete(items, varref.Placeholder)
	return items, checkItems(v.Path, items)
}

func (c *call) sealNext(snap *state.Snapshot, v api.ApplyVariable) (*state.Variable, error) {
	key, err := c.dataKey()
	if err != nil {
		return nil, err
	}

	next := &state.Variable{Namespace: v.Namespace, Path: v.Path, Version: 1, DataKey: key.ID}
	if old := snap.Variable(v.Namespace, v.Path); old != nil {
		next.Version = old.Version + 1
	}
	return next, c.s.sealItems(next, key, v.Items)
}
