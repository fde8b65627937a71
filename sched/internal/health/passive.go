package health

import (
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// checkPassive warns of a passive cluster. That is not a problem, so that a rehearsal can be healthy.
func (o *overview) checkPassive() {
	o.out.Cluster.Passive = o.snap.Passive()
	if !o.snap.Passive() {
		return
	}

	o.warn(state.Problem{
		Kind: state.ProblemBackup, Subject: state.Subject{Type: "cluster", ID: "passive", Name: "Cluster"},
		What: "the restored cluster is passive", Since: o.snap.RestoredAt(),
		Why: "It contacts no former node or other region. Backups, alerts, heartbeats, periodic jobs, certificate " +
			"orders, log forwarding, floating IPs, CSI volumes and network shares are paused.",
		Suggestions: []state.Suggested{{Text: "If it replaces the original and is not a rehearsal, activate it",
			Command: suggest.Command("backup resume", "")}},
	})
}
