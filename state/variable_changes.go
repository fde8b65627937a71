package state

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/task/varref"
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
}

// VariableKeyID identifies a key of a variable without spelling out its name. It does not depend on the key's value.
func VariableKeyID(path, key string) string {
	sum := sha256.Sum256([]byte(path + "\x00" + key))
	return hex.EncodeToString(sum[:8])
}

// after returns Variable.Changed for the version that follows old at a Raft index. c and old may be nil.
func (c *KeyChanges) after(old *Variable, index uint64) map[string]uint64 {
	if c == nil {
		return nil
	}

	changed := map[string]uint64{otherKeys: 0}
	if old != nil {
		changed[otherKeys] = old.ModifyIndex
		maps.Copy(changed, old.Changed)
	}
	for _, id := range c.IDs {
		changed[id] = index
	}

	if len(changed) > maxChangedKeys {
		return nil
	}
	return changed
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
