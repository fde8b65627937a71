package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

type deriver struct {
	snap    *state.Snapshot
	outcome func(*state.Alloc) state.Outcome
}

// OfJob derives the condition of a job. It reads the job's allocations or, if it starts runs, theirs.
func OfJob(snap *state.Snapshot, j *state.Job) state.JobCondition {
	return (&deriver{snap, snap.Outcomes()}).condition(j)
}

func (d *deriver) condition(j *state.Job) (c state.JobCondition) {
	switch {
	case j.Stop:
		c = d.stopped(j)
	case j.StartsRuns():
		c = d.parent(j)
	case state.RunsToEnd(j.Type):
		s := d.survey(j)
		c = s.withObstacles(s.batch())
	default:
		s := d.survey(j)
		c = s.withObstacles(s.service())
	}

	c.Version = j.Version
	return c
}

func (d *deriver) stopped(j *state.Job) state.JobCondition {
	if j.InService() {
		summary := "running until replaced by " + strings.Join(j.ReplacedBy, ", ")
		if j.PruneWaits() {
			summary = "running until the hooks have completed"
		}
		return state.JobCondition{Code: state.JobIsStopped, Severity: state.JobSeverityInfo, Summary: summary}
	}

	for a := range d.snap.AllocsByJob(j.Namespace, j.ID) {
		if d.snap.Holds(a) {
			return state.JobCondition{Code: state.JobIsStopped, Severity: state.JobSeverityInfo, Summary: "stopping"}
		}
	}
	return state.JobCondition{Code: state.JobIsStopped, Severity: state.JobSeverityOK, Summary: "stopped"}
}

// service returns the condition of a service or system job.
func (s *survey) service() state.JobCondition {
	groups := s.snap.WithRetainedGroups(s.job).TaskGroups
	for i := range groups {
		s.countGroup(&groups[i])
	}
	s.countRemovedGroups()

	c := state.JobCondition{Ready: s.ready, Wanted: s.wanted, Fault: s.fault}
	deployment, progress := s.deployment()
	switch deployment {
	case state.JobDeploymentFailed:
		c.Failed = new(s.job.Version)
	case state.JobIsRolledBack:
		c.Failed = new(s.job.Version - 1)
	}

	c.Serving = s.servingVersions(deployment != "")
	if s.job.Rollout.AwaitsBefore() && !slices.ContainsFunc(c.Serving, s.passedBefore) {
		c.Serving, s.serving = nil, nil // only what the first command needs is running, such as a database
	}
	availability, serving := s.availability(c.Serving)
	c.Code = s.code(deployment, availability)
	c.Severity = s.severity(c.Code)

	fault := describeFault(s.fault)
	if deployment == state.JobDeploymentFailed && !s.degraded {
		fault = "" // it does not affect what is serving
	}
	c.Summary = join(serving, progress, s.describeUnplaced(), s.describeDown(), fault)
	return c
}

// passedBefore reports whether a version does not wait for its before_deploy command.
func (s *survey) passedBefore(version uint64) bool {
	v := s.snap.JobVersion(s.job.Namespace, s.job.ID, version)
	return v == nil || !v.Rollout.AwaitsBefore()
}

// deployment returns the state of the job's change of version, or "" if it is complete.
func (s *survey) deployment() (state.JobConditionCode, string) {
	j, r := s.job, s.job.Rollout
	active := r != nil && !r.Ended()
	reached := s.runsCurrentVersion() && !r.AwaitsBefore()
	switch {
	case s.failureShows(reached):
		return state.JobDeploymentFailed, fmt.Sprintf("v%d failed", j.Version)
	case active && r.Status == state.RolloutPaused:
		return state.JobIsPaused, fmt.Sprintf("v%d paused", j.Version)
	case active && r.AwaitsBefore():
		return state.JobIsDeploying, fmt.Sprintf("v%d waits for its before_deploy command", j.Version)
	case active && needsPromotion(r):
		return state.JobAwaitsPromotion, fmt.Sprintf("v%d awaits promotion", j.Version)
	case j.AutoReverted() && active:
		return state.JobIsRolledBack, fmt.Sprintf("v%d failed, rolling back", j.Version-1)
	case j.AutoReverted():
		return state.JobIsRolledBack, fmt.Sprintf("v%d failed, rolled back", j.Version-1)
	case active && !(r.Fresh && reached), r == nil && s.outdated:
		return state.JobIsDeploying, fmt.Sprintf("deploying v%d", j.Version)
	}
	return "", ""
}

// runsCurrentVersion reports whether all replicas work, and nothing remains to be replaced.
func (s *survey) runsCurrentVersion() bool {
	return s.ready == s.wanted && s.unplaced == 0 && !s.degraded && !s.stuck && !s.outdated &&
		len(s.job.Predecessors()) == 0
}

// failureShows reports whether the deployment has failed, and that still matters. reached is set if all replicas work
// with the current tasks. They may yet be on nodes that new constraints exclude, which only the scheduler knows.
func (s *survey) failureShows(reached bool) bool {
	changesPlacement := func(g state.TaskGroup) bool {
		stable := s.snap.StableVersion(s.job, g.Name)
		return stable != nil && s.snap.ChangesPlacement(stable, s.job, g.Name)
	}
	return s.job.Rollout.Failed() && (!reached || slices.ContainsFunc(s.job.TaskGroups, changesPlacement))
}

func needsPromotion(r *state.Rollout) bool {
	for _, g := range r.Groups {
		if g.Ready && !g.Promoted {
			return true
		}
	}
	return false
}

// servingVersions returns the versions of the ready allocations. During a change, an unchanged group counts
// for the stable version, so that a broken version is not said to serve.
func (s *survey) servingVersions(changing bool) (versions []uint64) {
	var stable *state.Job
	if changing {
		stable = s.snap.StableVersion(s.job, "")
	}

	for _, v := range s.serving {
		switch {
		case stable != nil && s.equivalent(v, stable):
			v.version = stable.Version
		case s.isCurrent(v.group, v.version):
			v.version = s.job.Version
		}
		versions = append(versions, v.version)
	}

	slices.Sort(versions)
	return slices.Compact(versions)
}

// availability describes what is serving. The code applies if nothing is wrong.
func (s *survey) availability(versions []uint64) (state.JobConditionCode, string) {
	count, sleeping := 0, 0
	for i := range s.job.TaskGroups {
		g := &s.job.TaskGroups[i]
		count += s.job.CountInForce(g)
		if s.snap.AwaitsRequest(s.job, g) {
			sleeping++
		}
	}

	var names []string
	for _, v := range versions {
		names = append(names, fmt.Sprint("v", v))
	}
	serving := "serving " + strings.Join(names, ", ")

	switch {
	case len(versions) > 0 && s.ready < s.wanted:
		return state.JobIsStarting, fmt.Sprintf("%s (%d of %d ready)", serving, s.ready, s.wanted)
	case len(versions) > 0:
		return state.JobIsServing, join(serving, counted(sleeping, "group sleeping", "groups sleeping"))
	case count == 0 && sleeping > 0:
		return state.JobIsSleeping, "sleeping"
	case count == 0:
		return state.JobIsScaledToZero, "scaled to zero"
	case s.canaries > 0:
		return state.JobIsStarting, "only canaries ready"
	case s.fault == state.AllocNodeUnreachable:
		return state.JobIsStarting, "unknown"
	case s.wanted == 0 && s.completed > 0:
		return state.JobIsComplete, "complete"
	case s.wanted == 0: // a system job that no node qualifies for
		return state.JobIsStarting, "no allocations"
	}
	return state.JobIsStarting, "not serving"
}

func (s *survey) code(deployment, availability state.JobConditionCode) state.JobConditionCode {
	switch {
	case deployment == state.JobDeploymentFailed, deployment == state.JobIsPaused,
		deployment == state.JobAwaitsPromotion:
		return deployment
	case s.unplaced > 0:
		return state.JobIsUnplaced
	case len(s.down) > 0:
		return state.JobIsDown
	case s.degraded:
		return state.JobIsDegraded
	}
	return cmp.Or(deployment, availability)
}

func (s *survey) severity(code state.JobConditionCode) state.JobSeverity {
	switch {
	case len(s.down) > 0, code == state.JobDeploymentFailed && len(s.serving) == 0:
		return state.JobSeverityError
	case s.stuck:
	case code == state.JobIsDeploying, code == state.JobIsStarting:
		return state.JobSeverityInfo
	case code == state.JobIsServing, code == state.JobIsSleeping, code == state.JobIsScaledToZero,
		code == state.JobIsComplete:
		return state.JobSeverityOK
	}
	return state.JobSeverityWarning
}

func (s *survey) describeUnplaced() string {
	return counted(s.unplaced, "cannot be placed", "cannot be placed")
}

// describeDown names the groups that are down while others serve.
func (s *survey) describeDown() string {
	if len(s.serving) == 0 || len(s.down) == 0 {
		return ""
	}
	if len(s.down) == 1 {
		return "group " + s.down[0] + " down"
	}
	return fmt.Sprintf("%d groups down", len(s.down))
}

func describeFault(f state.AllocFault) string { return strings.ReplaceAll(string(f), "_", " ") }

// counted returns a number with its noun, or "" for 0.
func counted(n int, singular, plural string) string {
	switch n {
	case 0:
		return ""
	case 1:
		return "1 " + singular
	}
	return fmt.Sprint(n, " ", plural)
}

// join returns a summary of the parts that are not empty.
func join(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), "; ")
}
