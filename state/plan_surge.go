package state

import "strings"

// Surge returns how many allocations beyond its count the group may start before old ones stop. If guaranteed is true,
// an old allocation never stops first. By default the surge is the update's max_parallel, capacity permitting, and 0 if
// two allocations would share data or an identity.
func (g *TaskGroup) Surge() (limit int, guaranteed bool) {
	switch u := &g.Update; {
	case u.MaxSurge != nil:
		return *u.MaxSurge, *u.MaxSurge > 0
	case g.KeepsData(), g.MaxParallel > 0, g.Singleton, g.Ordered, u.Recreate:
		return 0, false
	default:
		return u.MaxParallel, false
	}
}

// Alone reports whether an allocation of the group may start only after its predecessor has stopped.
func (g *TaskGroup) Alone() bool {
	if limit := g.Update.MaxSurge; limit != nil {
		return *limit == 0
	}
	return g.KeepsData() || g.MaxParallel > 0 || g.Singleton || g.Ordered || g.Update.Recreate
}

// KeepsData reports whether the group's allocations write persistent data to their node.
func (g *TaskGroup) KeepsData() bool {
	if g.EphemeralDisk.Sticky {
		return true
	}
	for _, v := range g.Volumes {
		if !v.ReadOnly && v.At == "" {
			return true
		}
	}
	for i := range g.Tasks {
		for _, key := range []string{"volumes", "mounts", "mount"} {
			for _, m := range configList(g.Tasks[i].Config[key]) {
				if isWritableMount(m) && !g.Tasks[i].isScratchMount(m) {
					return true
				}
			}
		}
	}
	return false
}

// configList converts a value of a driver configuration to a list. A single value becomes a list of one element.
func configList(v any) (out []any) {
	switch v := v.(type) {
	case nil:
	case []any:
		return v
	case []string:
		for _, s := range v {
			out = append(out, s)
		}
	case []map[string]any:
		for _, m := range v {
			out = append(out, m)
		}
	default:
		return []any{v}
	}
	return out
}

// isWritableMount reports whether a mount lets the task write to the node. A mount is a string such as "data:/var/lib",
// or a block with type and readonly.
func isWritableMount(mount any) bool {
	switch m := mount.(type) {
	case string:
		parts := strings.Split(m, ":")
		return len(parts) < 3 || !strings.Contains(","+parts[len(parts)-1]+",", ",ro,")
	case map[string]any:
		return m["type"] != "tmpfs" && m["readonly"] != true
	}
	return false
}
