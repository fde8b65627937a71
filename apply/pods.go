package apply

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

// The functions of this file keep the rules for Kubernetes pods where a template's hash cannot decide. Versions that
// were stored before level 6 have no hash.

// KeepPods calls Snapshot.KeepPods, and describes the result. The job's images must be pinned already, because the
// block would hold back a moved tag.
func KeepPods(snap *state.Snapshot, j *state.Job) (warnings []string) {
	submitted := j.TaskGroups
	lost := snap.KeepPods(j)
	if !slices.EqualFunc(submitted, j.TaskGroups, func(a, b state.TaskGroup) bool { return a.Pod == b.Pod }) {
		return []string{fmt.Sprintf("job %q keeps the pod block of a stored version with the same tasks; to change "+
			"the pod's annotations, labels or fsGroup, apply its manifests with a current drover", j.ID)}
	}

	if !lost {
		return nil
	}
	return []string{fmt.Sprintf("job %q now lacks its pod block, and with it shared IPC, fsGroup for files, and the "+
		"rules for replacing pods; apply its manifests with a current drover to restore them", j.ID)}
}

// CheckRepeat refuses to run a Kubernetes Job again unless its template is known to have changed. source may be nil.
// isManifest specifies that the job is known not to come from a job file.
func CheckRepeat(snap *state.Snapshot, j *state.Job, source *state.Submission, isManifest bool) *origin.Refusal {
	stored := snap.Job(j.Namespace, j.ID)
	if stored == nil || stored.Stop || !snap.StartsKubernetesJob(j) || !hasStarted(snap, stored) {
		return nil
	}

	if !origin.SameImages(j, stored, source) {
		return nil
	}

	after := &j.TaskGroups[0]
	before := stored.Group(after.Name)

	var why, remedy string
	switch {
	case before.Pod == nil && after.Pod == nil && isManifest:
		why = "the cluster cannot tell whether its template has changed, or only a ConfigMap or the build of its image"
		remedy = "--skip the Job without --prune, or first apply the previous manifests"
	case before.Pod == nil && after.Pod == nil, after.Pod != nil && after.Pod.Checksum != j.PodChecksum(after):
		return nil // the rules for job files apply
	case before.Pod == nil:
		why = "its stored version does not tell whether the template has changed, or only an object such as a ConfigMap"
		remedy = "first apply the previous manifests unchanged"
	case after.Pod == nil:
		why = "the request does not tell whether the template has changed, or only an object such as a ConfigMap"
		remedy = "apply the manifests with a current drover"
	case before.Pod.TemplateHash == after.Pod.TemplateHash:
		why = "its template is unchanged; the stored job was edited, or has another build of the image"
		remedy = "use a current drover without options for pinning, or --skip the Job without --prune"
	default:
		return nil
	}

	stop := wording.InlineCommand("job stop", j.Namespace, j.ID)
	return &origin.Refusal{
		Problems: []string{fmt.Sprintf("job %q would run again, and %s", j.ID, why)},
		Remedies: []string{fmt.Sprintf("to keep its result, %s; to run it again, first run %s", remedy, stop)},
	}
}

// hasStarted reports whether a task of the job may have changed any data.
func hasStarted(snap *state.Snapshot, j *state.Job) bool {
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		for _, t := range a.TaskStates.Map() {
			if t.StartedAt != 0 {
				return true
			}
		}
	}
	return false
}

// AdoptionWarnings says what the first version with a pod block means for the jobs that keep their allocations.
func AdoptionWarnings(snap *state.Snapshot, jobs []*state.Job) (warnings []string) {
	var adopted []string
	for _, j := range jobs {
		g, stored := &j.TaskGroups[0], snap.Job(j.Namespace, j.ID)
		if g.Pod == nil || stored == nil || stored.Stop || j.StartsRuns() {
			continue
		}
		if !state.SameWork(stored, j, g.Name) || stored.Group(g.Name).Pod != nil {
			continue
		}

		adopted = append(adopted, j.ID)
		if j.KeepFor > 0 && (stored.KeptByStack() || stored.KeepFor == 0) {
			warnings = append(warnings, fmt.Sprintf("job %q is now deleted after its ttlSecondsAfterFinished, and the "+
				"next apply then runs it again; if it must not, remove it from the manifests", j.ID))
		}
	}

	if len(adopted) == 0 {
		return nil
	}
	return append(warnings, fmt.Sprintf("the previous pod templates of %s were not recorded, so a change of only "+
		"their annotations, labels or fsGroup replaces no pod this time; if you made one, change an annotation and "+
		"apply again", strings.Join(adopted, ", ")))
}

// SplitRevert returns the jobs that a revert to a stack version restores, and what its user must know. Without
// maySkip it refuses to leave out a job, because the client would take the revert for a complete one.
func SplitRevert(
	snap *state.Snapshot, namespace string, all []state.StackJob, maySkip bool,
) (jobs []state.StackJob, notes []string, err error) {
	for _, member := range all {
		v := snap.JobVersion(namespace, member.ID, member.Version)
		if v != nil && len(v.HookEvents()) > 0 { // Helm does not run them for a rollback either
			continue
		}
		if snap.RevertSkips(v) {
			if !maySkip {
				return nil, nil, api.NewError(api.CodeConflict, "to revert the other jobs, use a current drover, send "+
					"SkipJobs in the request, or run `drover job revert` for each",
					"nothing was reverted because job %q, an earlier Job, would run on the current data", v.ID)
			}

			notes = append(notes, fmt.Sprintf("job %q was not reverted, because an earlier Job would run on the "+
				"current data; to run it, %s", v.ID, runAdvice(snap, v)))
			continue
		}

		jobs = append(jobs, member)
		if v == nil { // the command reports it
			continue
		}

		spec := *v
		notes = append(notes, KeepPods(snap, &spec)...)
	}
	return jobs, notes, nil
}

func runAdvice(snap *state.Snapshot, v *state.Job) string {
	switch stored := snap.Job(v.Namespace, v.ID); {
	case stored == nil || stored.CreateIndex != v.CreateIndex:
		return "apply its manifest"
	case stored.Version == v.Version:
		return "use " + wording.InlineCommand("job start", v.Namespace, v.ID)
	}
	return "use " + wording.InlineCommand("job revert", v.Namespace, v.ID, fmt.Sprint(v.Version))
}

// CheckRevertHasEffect refuses a revert to versions that differ from the current ones only in the values of their pods'
// variables, such as Secrets. Versions do not store those, so the revert would succeed and change nothing.
func CheckRevertHasEffect(snap *state.Snapshot, namespace string, targets ...state.StackJob) error {
	var path string
	for _, at := range targets {
		current, target := snap.Job(namespace, at.ID), snap.JobVersion(namespace, at.ID, at.Version)
		if current == nil || target == nil || current.Stop || !target.SpecEqual(current) {
			return nil
		}

		for _, g := range target.TaskGroups {
			for _, had := range target.PodVariables[g.Name] {
				if has := current.PodVariable(g.Name, had.Path); has != nil && has.Revision != had.Revision {
					path = had.Path
				}
			}
		}
	}

	if path == "" {
		return nil
	}
	remedy := "to restore them, see " + wording.InlineCommand("var history", namespace, path) + " and " +
		wording.InlineCommand("var revert", namespace, path)
	return api.NewError(api.CodeConflict, remedy,
		"nothing was reverted because that version differs only in the values of variable %s", path)
}
