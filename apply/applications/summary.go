package applications

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// Reader derives the views of the applications in a snapshot.
type Reader struct {
	Snap     *state.Snapshot
	Now      int64 // cluster time
	Standing func(*state.Job) state.Standing
	NextRuns func(*state.Job) []int64
	Counts   func(*state.Snapshot, *state.Job) api.JobSummary
}

// Summarize completes the summary of an application. A list calls it for all its rows, so it must be fast.
func (r *Reader) Summarize(a *Application) {
	a.State = r.sourceState(a)
	newer := map[string]bool{}
	for _, j := range a.jobs {
		if s := r.Standing(j); a.State == "" || urgency(s) < urgency(a.State) {
			a.State, a.StateJob = s, j.ID
		}
		for _, n := range images.Newer(r.Snap, j) {
			newer[n.Image] = true
		}
	}
	a.State, a.NewerImages = cmp.Or(a.State, state.StandingStopped), len(newer)
	r.addRelease(a)
}

// urgency is like Standing.Rank, but a job that has finished says less about its application than a stopped one.
func urgency(s state.Standing) int {
	if s == state.StandingComplete {
		return state.StandingStopped.Rank() + 1
	}
	return s.Rank()
}

// sourceState returns the state that the Git source gives an application, or "" if the jobs decide.
func (r *Reader) sourceState(a *Application) state.Standing {
	switch src := a.source; {
	case src == nil:
		return ""
	case stacksource.RunFailed(src), stacksource.KeepsFailing(src, r.Now):
		return state.StandingFailing
	case len(a.jobs) > 0, src.Paused != "":
		return ""
	case src.Failure != nil: // nothing serves while the leader retries
		return state.StandingFailing
	case src.LastRun == nil:
		return state.StandingStarting
	}
	return ""
}

// Item returns the entry of a summarized application in a list, without its routes and the status of its source.
func (r *Reader) Item(a *Application, mayReadJobs bool) appview.ApplicationListItem {
	item := appview.ApplicationListItem{ApplicationSummary: a.ApplicationSummary}
	for _, j := range a.jobs {
		hasReplicas := !state.RunsToEnd(j.Type)
		if !hasReplicas && j.ID != a.StateJob {
			continue
		}

		c := status.OfJob(r.Snap, j)
		if r.isDownAfterFailure(j) {
			c.Code, c.Severity = state.JobIsDown, state.JobSeverityError
		}
		if j.ID == a.StateJob {
			item.Condition = &c
		}
		if hasReplicas {
			item.Ready, item.Wanted = item.Ready+c.Ready, item.Wanted+c.Wanted
		}
	}

	if mayReadJobs {
		item.Origin, item.Commit = r.origin(a), r.commit(a)
		if last := a.lastDeployed(); last != nil {
			item.DeployedBy = last.SubmittedBy
		}
	}
	return item
}

// origin returns the origin of the first job that was not written by hand.
func (r *Reader) origin(a *Application) appview.ApplicationOrigin {
	if a.source != nil {
		return appview.FromGit
	}

	for _, j := range a.jobs {
		switch r.Snap.Release(j).Origin {
		case state.FromManifests:
			return appview.FromKubernetes
		case state.FromCompose:
			return appview.FromCompose
		case state.FromDeploy:
			return appview.FromDeploy
		}
	}
	return appview.FromJobFile
}

// commit returns the commit of the source that specifies the running jobs, or else those from which their images were
// built, or else that of the applied files. It returns "" if that is unknown.
func (r *Reader) commit(a *Application) string {
	if a.source != nil {
		return stacksource.Short(stacksource.RunningCommit(r.Snap, a.source, a.running))
	}

	var commits []string
	for _, j := range a.running {
		for _, g := range j.TaskGroups {
			for i := range g.Tasks {
				if commit := r.builtFrom(j, &g.Tasks[i]); commit != "" && !slices.Contains(commits, commit) {
					commits = append(commits, commit)
				}
			}
		}
	}
	if len(commits) == 0 && a.stack != nil && a.Release != nil {
		return a.stack.Version(*a.Release).Commit
	}
	return strings.Join(commits, ", ")
}

// builtFrom returns the commit that a version, or an earlier one, records for the digest of a task's image.
func (r *Reader) builtFrom(j *state.Job, t *state.Task) string {
	image, _ := t.TaskImage()
	for _, v := range r.Snap.JobVersions(j.Namespace, j.ID) {
		if v.Version > j.Version {
			continue
		}
		if build, found := r.Snap.Release(v).Build(image); found {
			return build.Revision()
		}
	}
	return ""
}
