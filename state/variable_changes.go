package state

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/drover-io/drover/state/varref"
)

const (
	// otherKeys is the entry of Variable.Changed for the keys that have none.
	otherKeys = ""
	// maxChangedKeys limits Variable.Changed. A write that exceeds it counts as a change of all keys.
	maxChangedKeys = 4096
)

// KeyChanges lists the keys that a write adds, changes or removes, each by its VariableKeyID.
type KeyChanges struct {
	IDs []string `json:",omitempty"`
	// Restored has those that return to the value of a stored version, with their ValueIndex in it.
	Restored map[string]uint64 `json:",omitempty"`
}

// VariableKeyID identifies a key of a variable without spelling out its name. It does not depend on the key's value.
func VariableKeyID(path, key string) string {
	sum := sha256.Sum256([]byte(path + "\x00" + key))
	return hex.EncodeToString(sum[:8])
}

// after returns Changed and Restored for the version that follows old at a Raft index. c and old may be nil.
func (c *KeyChanges) after(old *Variable, index uint64) (changed, restored map[string]uint64) {
	if c == nil {
		return nil, nil
	}

	changed, restored = map[string]uint64{otherKeys: 0}, map[string]uint64{}
	if old != nil {
		changed[otherKeys] = old.ModifyIndex
		maps.Copy(changed, old.Changed)
		maps.Copy(restored, old.Restored)
	}
	for _, id := range c.IDs {
		changed[id] = index
		delete(restored, id)
	}
	maps.Copy(restored, c.Restored)

	switch {
	case len(changed) > maxChangedKeys:
		return nil, nil
	case len(restored) == 0:
		return changed, nil
	}
	return changed, restored
}

// ValueIndex returns a Raft index at which the key with a VariableKeyID had the same value, or was absent too. Versions
// with equal results therefore agree in that key. v may be nil.
func (v *Variable) ValueIndex(id string) uint64 {
	if v == nil {
		return 0
	}
	if index, found := v.Restored[id]; found {
		return index
	}
	if len(v.Changed) == 0 {
		return v.ModifyIndex
	}
	return max(v.Changed[id], v.Changed[otherKeys])
}

// revision identifies the values of sorted keys by their ValueIndex. It is "" if none has existed. v may be nil.
func (v *Variable) revision(keys []string) string {
	if v == nil {
		return ""
	}

	var ids []string
	for _, key := range keys {
		ids = append(ids, VariableKeyID(v.Path, key))
	}
	if slices.Contains(keys, varref.AllKeys) {
		ids = sortedKeys(v.Changed)
	}

	indexes, others := map[string]uint64{}, v.ValueIndex(otherKeys)
	for _, id := range ids {
		if index := v.ValueIndex(id); index != others {
			indexes[id] = index
		}
	}
	if len(indexes) == 0 && others == 0 {
		return ""
	}

	indexes[otherKeys] = others
	sum := sha256.Sum256(marshal(indexes))
	return hex.EncodeToString(sum[:8])
}

// lastChange returns the Raft index at which one of the keys last changed, or 0 if none has existed. v may be nil.
func (v *Variable) lastChange(keys []string) uint64 {
	switch {
	case v == nil:
		return 0
	case len(v.Changed) == 0:
		return v.ModifyIndex
	case slices.Contains(keys, varref.AllKeys):
		return slices.Max(slices.Collect(maps.Values(v.Changed)))
	}

	index := v.Changed[otherKeys]
	for _, key := range keys {
		index = max(index, v.Changed[VariableKeyID(v.Path, key)])
	}
	return index
}
