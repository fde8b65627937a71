package backupleader

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// maxOverdue is how late a backup may be, unless the interval is shorter or the last backup took longer.
const maxOverdue = time.Hour

// clusterProblem returns a problem of the backups as a whole. id keeps its identity while others come and go.
func clusterProblem(id, what, why, advice, verb string) state.Problem {
	return state.Problem{
		Kind: state.ProblemBackup, Subject: state.Subject{Type: "cluster", ID: id, Name: "Backups"},
		What: what, Why: why, Suggestions: []state.Suggested{{Text: advice, Command: wording.Command(verb, "")}},
	}
}

// Problems returns the problems of the backups that follow from the state. now is the wall-clock time.
func Problems(snap *state.Snapshot, visible func(namespace string) bool, now time.Time) []state.Problem {
	settings := snap.BackupSettings()
	all := append(damageProblems(snap, visible), unsavedProblems(snap, visible, now)...)
	if !writes(settings) {
		return all
	}

	if Overdue(snap, now) {
		due := nextBackup(settings, snap.OwnBackups(), now)
		p := clusterProblem("overdue", "a backup is overdue",
			fmt.Sprintf("It was due at %s UTC.", due.UTC().Format(time.DateTime)), "See why", "backup status")
		p.Since = due.UnixNano()
		all = append(all, p)
	}
	if settings.MarkerPending {
		all = append(all, clusterProblem("full", "the location was full when this cluster took it over",
			"It has accepted no upload since. The next backup deletes expired data to free space.",
			"Take a backup", "backup create"))
	}
	if codeLags(snap) { // `recovery-code --rotate` waits for the problem with this ID
		all = append(all, clusterProblem("code", "the new recovery code has not replaced the old one yet",
			"Keep both codes until the leader has changed the key at the location.", "See why", "backup status"))
	}
	if backups := backupsUntil(snap.OwnBackups(), now); len(backups) > 0 {
		all = append(all, partialProblems(backups[len(backups)-1], visible)...)
	}
	return append(all, resticProblems(snap)...)
}

// Overdue reports whether a scheduled backup should have finished by now.
func Overdue(snap *state.Snapshot, now time.Time) bool {
	settings, backups := snap.BackupSettings(), snap.OwnBackups()
	grace := min(settings.Every, maxOverdue)
	if n := len(backups); n > 0 {
		grace += 2 * time.Duration(backups[n-1].Finished-backups[n-1].Time)
	}

	due := nextBackup(settings, backups, now)
	return !due.IsZero() && now.After(due.Add(grace))
}

// partialProblems returns one problem for everything that a backup lacks, since a dead node affects many volumes.
func partialProblems(b *state.Backup, visible func(string) bool) []state.Problem {
	var reasons []string
	for _, v := range b.Volumes {
		switch {
		case !visible(v.Namespace):
		case v.Error != "":
			reasons = append(reasons, fmt.Sprintf("volume %s was not saved: %s", v.Name, v.Error))
		case v.Inconsistent != "":
			reasons = append(reasons, fmt.Sprintf("volume %s may be inconsistent: %s", v.Name, v.Inconsistent))
		}
	}
	if slices.ContainsFunc(b.Images, func(i state.BackupImage) bool { return i.Error != "" }) {
		reasons = append(reasons, "an imported image was not saved")
	}
	if len(reasons) == 0 {
		return nil
	}

	p := clusterProblem("partial", "the newest backup is partial", summarize(reasons),
		"Once the cause is fixed, take another", "backup create")
	p.Since = b.Finished
	return []state.Problem{p}
}

func damageProblems(snap *state.Snapshot, visible func(string) bool) []state.Problem {
	reasons := describeDamage(snap, Damaged(snap), visible)
	if len(reasons) == 0 {
		return nil
	}

	p := clusterProblem("damaged", "stored data failed verification",
		summarize(reasons)+" The newest backup may not be restorable.", "Store the data again", "backup create")
	p.Since = snap.BackupSettings().Verification.Time
	return []state.Problem{p}
}

// damageWarnings reports the damage that only older backups have.
func damageWarnings(snap *state.Snapshot, visible func(string) bool) []state.Problem {
	found := snap.BackupSettings().Verification.Errors
	if len(found) == 0 {
		return nil
	}

	older := without(slices.Sorted(maps.Keys(referenced(snap))), Damaged(snap))
	older = slices.DeleteFunc(older, func(repository string) bool { return found[repository] == "" })
	reasons := describeDamage(snap, older, visible)
	if len(reasons) == 0 || len(snap.Backups()) == 0 {
		return nil
	}
	return []state.Problem{clusterProblem("older", "older backups may not be restorable",
		summarize(reasons)+" Later backups are not affected. This warning ends when the older ones expire.",
		"If the files have been repaired, verify them", "backup verify")}
}

// describeDamage returns the contents, the last backup and the error of each visible repository.
func describeDamage(snap *state.Snapshot, repositories []string, visible func(string) bool) (reasons []string) {
	for _, repository := range repositories {
		var subject string
		if ofCluster(repository) {
			subject = "state and images"
		}

		for _, b := range snap.Backups() {
			if backup.RepositoryOf(b) == repository {
				subject = "state and images up to backup " + b.ID
			}
			for _, v := range b.Volumes {
				if v.Repository == repository && visible(v.Namespace) {
					subject = fmt.Sprintf("volume %s up to backup %s", v.Name, b.ID)
				}
			}
		}

		if subject != "" {
			failure := snap.BackupSettings().Verification.Errors[repository]
			reasons = append(reasons, fmt.Sprintf("%s, in %s: %s", subject, repository, failure))
		}
	}
	return reasons
}

// summarize turns the first few reasons into sentences.
func summarize(reasons []string) string {
	const maxReasons = 3

	text := wording.Sentence(reasons[0])
	for _, reason := range reasons[1:min(len(reasons), maxReasons)] {
		text += " " + wording.Sentence(reason)
	}
	if len(reasons) > maxReasons {
		text += fmt.Sprintf(" `drover backup status` lists %d more.", len(reasons)-maxReasons)
	}
	return text
}

// covered returns the keys of the volumes that backups include, with the nodes that have their data.
func covered(snap *state.Snapshot) map[string][]string {
	nodes := map[string][]string{}
	for v := range snap.Volumes() {
		if !v.Deleted && !v.Remote() && snap.BacksUp(v.Key()) {
			nodes[v.Key()] = []string{v.NodeID}
		}
	}
	for _, u := range namedUnits(snap) {
		nodes[u[0].entry.Key] = append(nodes[u[0].entry.Key], u[0].entry.NodeID)
	}
	return nodes
}

// resticProblems reports the servers and the nodes with volumes that cannot run restic.
func resticProblems(snap *state.Snapshot) (all []state.Problem) {
	var lacking []*state.Node
	for n := range snap.PresentNodes() {
		if n.Status == state.NodeStatusReady && n.Attributes[state.AttrRestic] == "" {
			lacking = append(lacking, n)
		}
	}
	if len(lacking) == 0 {
		return nil
	}

	holders := slices.Concat(slices.Collect(maps.Values(covered(snap)))...)
	for _, n := range lacking {
		member := snap.TrustedNode(n.ID)
		isServer := member != nil && member.Server
		if isServer || slices.Contains(holders, n.ID) {
			all = append(all, state.Problem{
				Kind: state.ProblemBackup, Subject: state.Subject{Type: "node", ID: n.ID, Name: n.Name},
				What: "node needs restic for backups",
				Why:  "Install restic 0.14 or later on it, such as with `apt install restic`.",
			})
		}
	}
	return all
}

// Warnings returns the warnings about backups.
func Warnings(snap *state.Snapshot, visible func(namespace string) bool, now time.Time) []state.Problem {
	return append(coverageWarnings(snap, visible, now), damageWarnings(snap, visible)...)
}

// coverageWarnings warns if backups are paused, or if visible volumes have no backup and none is scheduled. After a
// day, unsavedProblems replaces the latter.
func coverageWarnings(snap *state.Snapshot, visible func(namespace string) bool, now time.Time) []state.Problem {
	if snap.Passive() { // it has its own warning
		return nil
	}

	settings := snap.BackupSettings()
	if settings.Location != "" && settings.Paused {
		return []state.Problem{clusterProblem("paused", "backups are paused",
			"A restored cluster does not write to the location, because the original may still be using it.",
			"If this cluster replaces the original, resume them", "backup resume")}
	}

	scheduled := settings.Location != "" && settings.Every > 0
	if scheduled || settings.Declined {
		return nil
	}
	if overdue, _ := overdueData(snap, visible, now); len(overdue) > 0 {
		return nil
	}

	unsaved := covered(snap)
	for _, v := range historyOf(snap.OwnBackups()) {
		delete(unsaved, v.Key)
	}
	maps.DeleteFunc(unsaved, func(key string, _ []string) bool {
		return !visible(snap.VolumeOwner(key).Namespaces()[0])
	})
	if len(unsaved) == 0 {
		return nil
	}

	advice, verb := "Take a backup", "backup create"
	if settings.Location == "" {
		advice, verb = "Set a location", "backup configure --help"
	}
	return []state.Problem{clusterProblem("none", "volumes have no off-site backup",
		"Their data would be lost with their nodes.", advice, verb)}
}
