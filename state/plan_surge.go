package state

import "strings"

// Surge is how many allocations beyond its count a group may start before old ones stop, and whether that is promised:
// an old allocation then never stops first. Without a word in the job it is as many as are replaced at a time, where
// there is room for them, and none where two allocations would share data.
func (g *TaskGroup) Surge() (most int, promised bool) {
	switch u := &g.Update; {
	case u.MaxSurge != nil:
		return *u.MaxSurge, *u.MaxSurge > 0
	case g.KeepsData(), g.MaxParallel > 0:
		return 0, false
	default:
		return u.MaxParallel, false
	}
}

// Alone reports whether an allocation of the group starts only once the one before it in its slot has ended.
func (g *TaskGroup) Alone() bool {
	if most := g.Update.MaxSurge; most != nil {
		return *most == 0
	}
	return g.KeepsData() || g.MaxParallel > 0
}

// KeepsData reports whether an allocation writes to its node what outlives it.
func (g *TaskGroup) KeepsData() bool {
	if g.EphemeralDisk.Sticky {
		return true
	}
	for _, v := range g.Volumes {
		if !v.ReadOnly {
			return true
		}
	}
	for i := range g.Tasks {
		for _, key := range []string{"volumes", "mounts", "mount"} {
			for _, m := range elements(g.Tasks[i].Config[key]) {
				if writesTo(m) {
					return true
				}
			}
		}
	}
	return false
}

// elements are those of a list in a driver's configuration, or the one value that stands for a list.
func elements(v any) (out []any) {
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

// writesTo reports whether a mount lets the task write to the node: "data:/var/lib", or a block with type and readonly.
func writesTo(mount any) bool {
	switch m := mount.(type) {
	case string:
		parts := strings.Split(m, ":")
		return len(parts) < 3 || !strings.Contains(","+parts[len(parts)-1]+",", ",ro,")
	case map[string]any:
		return m["type"] != "tmpfs" && m["readonly"] != true
	}
	return false
}
