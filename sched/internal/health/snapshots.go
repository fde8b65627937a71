package health

import (
	"fmt"

	"github.com/drover-io/drover/internal/sentence"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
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
			Kind: state.ProblemRollout, Subject: subjectOf(j), Since: u.FailingSince, Why: sentence.From(u.Error),
			What: fmt.Sprintf("version %d waits for a snapshot of volume %q", j.Version, name),
			Suggestions: []state.Suggested{
				{Text: "See the volume", Command: suggest.Command("volume status", j.Namespace, name)},
			},
		})
		return
	}
}
