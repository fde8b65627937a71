package job

import (
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// printSnapshots prints what has become of the snapshots of a rollout, which may be nil.
func (m *versionMonitor) printSnapshots(r *state.Rollout) {
	if r == nil {
		return
	}

	for _, u := range r.Snapshots {
		if state.IsCompleteUndoName(u.Name) { // a restore has kept the replaced data, and is reported separately
			continue
		}

		waits := !u.Taken() && u.Error == "" && !u.Waived
		// A restore reports the snapshot of the contents that it replaces.
		if waits || state.IsCompleteUndoName(u.Name) {
			continue
		}
		if text := cli.OneLine(verdict.OfSnapshot(u)); m.firstReport("snapshot "+u.Volume, text) {
			_ = m.printf("  %5.1fs  %s\n", m.elapsed(), text)
		}
	}
}
