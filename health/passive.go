package health

import (
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// checkPassive reports a passive cluster. With off-site backups that is a warning, so that a rehearsal can be healthy.
// Without them it is a problem, because a user has no other reason to run `drover backup resume`.
func (o *overview) checkPassive() {
	o.out.Cluster.Passive = o.snap.Passive()
	if !o.snap.Passive() {
		return
	}

	report := o.warn
	if o.snap.BackupSettings().Location == "" {
		report = o.add
	}
	p := state.Problem{
		Kind: state.ProblemBackup, Subject: state.Subject{Type: "cluster", ID: "passive", Name: "Cluster"},
		What: "the restored cluster is passive", Since: o.snap.RestoredAt(),
		Why: "It contacts no former node or other region. Backups, alerts, heartbeats, periodic jobs, certificate " +
			"orders, log forwarding, floating IPs, CSI volumes and network shares are paused.",
		Suggestions: []state.Suggested{{Text: "If it replaces the original and is not a rehearsal, activate it",
			Command: wording.Command("backup resume", "")}},
	}
	if o.snap.NoOutbound() {
		p.Why += " Its jobs cannot connect to the outside, and those on the host network wait."
		p.Suggestions = append(p.Suggestions, state.Suggested{
			Text:    "To let a rehearsal's jobs use their real secrets on the outside",
			Command: wording.Command("operator network set-config --rehearsal-outbound", ""),
		})
	}
	report(p)
}
