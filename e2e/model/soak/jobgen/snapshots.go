package jobgen

import (
	"slices"
	"strings"
)

// setSnapshots toggles update.snapshot. A group without pool volumes gets some.
func setSnapshots(e *editor) {
	if !slices.ContainsFunc(e.group.Volumes, InPool) {
		addPoolVolumes(e)
	}
	toggle(&e.group.Snapshots)
	e.group.RevertData = oneOf(e, false, true)
}

func (f *file) snapshots(g *Group) {
	listed := slices.DeleteFunc(slices.Clone(g.Volumes), func(name string) bool { return !InPool(name) })
	if !g.Snapshots || len(listed) == 0 || f.job.Type != "service" || g.Update == AllAtOnce {
		return
	}

	f.line(`snapshot = ["%s"]`, strings.Join(listed, `", "`))
	f.lineIf(g.RevertData, "revert_data = true")
}
