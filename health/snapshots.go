package health

import (
	"fmt"
	"slices"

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
			What: fmt.Sprintf("version %d waits for a snapshot of volume %q", j.Version, name),
			Why:  wording.Sentence(u.Error),
			Suggestions: []state.Suggested{
				{Text: "See the volume", Command: wording.Command("volume status", j.Namespace, name)},
			},
		})
		return
	}
}

// suggestDataRevert adds the way back from a failed version that has run after a snapshot.
func suggestDataRevert(j *state.Job, p *state.Problem) {
	usable := func(u state.UpdateSnapshot) bool { return u.Used && u.Taken() }
	if r := j.Rollout; !r.Fresh && !j.AutoReverted() && slices.ContainsFunc(r.Snapshots, usable) {
		p.Suggestions = append(p.Suggestions, state.Suggested{
			Text: "Return to the previous version and its data", Command: jobCommand("revert --data", j),
		})
	}
}
