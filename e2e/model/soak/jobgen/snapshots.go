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
	e.group.AutoRevert = e.group.AutoRevert || e.group.RevertData
}

func (f *file) snapshots(g *Group) {
	listed := slices.DeleteFunc(slices.Clone(g.Volumes), func(name string) bool { return !InPool(name) })
	if len(listed) == 0 || f.job.Type != "service" || g.Update == AllAtOnce {
		return
	}

	if g.Snapshots { // the list changes nothing for a group's own volumes
		f.line(`snapshot = ["%s"]`, strings.Join(listed, `", "`))
	}

	f.lineIf(g.RevertData && g.AutoRevert, "revert_data = true")
}
