package health

import (
	"fmt"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// checkSnapshots reports a deployment that waits for a snapshot that keeps failing.
func (o *overview) checkSnapshots(j *state.Job) {
	if j.Rollout == nil || j.Rollout.Ended() {
		return
	}

	for _, u := range j.Rollout.Snapshots {
		if !u.Awaited() || u.Error == "" || o.within(u.FailingSince, startGrace) {
			continue
		}

		_, name := state.SplitVolumeKey(u.Volume)
		o.add(state.Problem{
			Kind: state.ProblemRollout, Subject: status.JobSubject(j), Since: u.FailingSince,
			What: fmt.Sprintf("%s waits for a snapshot of volume %q", o.nameOf(j, j.Version), name),
			Why:  wording.Sentence(u.Error),
			Suggestions: []state.Suggested{
				{Text: "See the volume", Command: wording.Command("volume status", j.Namespace, name)},
			},
		})
		return
	}
}
