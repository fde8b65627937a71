package apiserver

import (
	"cmp"
	"slices"
	"strings"
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/hostaccess"
	"github.com/drover-io/drover/state"
)

func startExecJob(c *call, req *api.ExecJobRequest) (*api.ExecJobResponse, error) {
	snap := c.s.b.State.Snapshot()
	job, err := c.job(snap)
	if err != nil {
		return nil, err
	}

	v := versionToCopy(snap, job)
	target, err := taskToCopy(v, req)
	if err != nil {
		return nil, err
	}

	// A task that is not meant to be running gives the caller nothing, so neither may its copy.
	dormant := !target.isMeantToRun(job)
	if dormant {
		if err := c.checkMounts(v); err != nil {
			return nil, err
		}
	}
	if err := c.checkCopyAccess(snap, v, v.Group(target.group), dormant); err != nil {
		return nil, err
	}

	if name := unlocatedVolume(snap, v, v.Group(target.group)); name != "" {
		return nil, api.NewError(api.CodeConflict, "start the job once, or use a volume from `drover volume create`",
			"job %s has never used volume %q, and could start on a node that lacks your changes", job.ID, name)
	}

	res, err := propose[state.RegisterJobResult](c, state.StartExecJob{
		RequestID: c.requestID, Namespace: v.Namespace, JobID: v.ID, Version: v.Version, VersionIndex: v.JobModifyIndex,
		Group: target.group, Task: target.task.Name, RunID: state.ExecJobID(v.ID, uuid.New().String()[:8]),
		Time: c.s.b.Now(),
	})
	if err != nil {
		return nil, err
	}

	run := c.s.b.State.Snapshot().Job(res.Namespace, res.JobID)
	if run.IdleTask() == "" {
		return nil, api.NewError(api.CodeConflict, "try again", "job %s has already been deleted", res.JobID)
	}
	return execJobResponse(run), nil
}

func stopExecJob(c *call) (*api.ExecJobResponse, error) {
	snap := c.s.b.State.Snapshot()
	run, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	if run.IdleTask() == "" {
		return nil, api.NewError(api.CodeInvalid, "", "job %s was not started by `drover exec --new`", run.ID)
	}
	if err := c.checkCopyAccess(snap, run, &run.TaskGroups[0], false); err != nil {
		return nil, err
	}

	_, err = c.commit(state.StopJob{
		RequestID: c.requestID, Namespace: run.Namespace, JobID: run.ID, Purge: true, Time: c.s.b.Now(),
	})
	return execJobResponse(run), err
}

// checkCopyAccess is like checkTaskAccess for a copy of a task of a group. If the task is dormant, no part of its job
// may be privileged.
func (c *call) checkCopyAccess(snap *state.Snapshot, job *state.Job, g *state.TaskGroup, dormant bool) error {
	if c.grant.Allows(api.CapAllocNodeExec, job.Namespace) {
		return nil
	}

	uses := hostaccess.GroupUses(snap, c.grant.Rights, job, g)
	if len(uses) == 0 && dormant {
		uses = hostaccess.Uses(snap, c.grant.Rights, job)
	}
	if len(uses) > 0 {
		return c.refuseUses(job.Namespace, "job "+job.ID, uses)
	}
	return nil
}

func execJobResponse(run *state.Job) *api.ExecJobResponse {
	o := run.OneOff
	return &api.ExecJobResponse{
		Namespace: run.Namespace, JobID: run.ID, Task: o.Task, Version: o.Version, ReadOnly: o.ReadOnly,
	}
}

// versionToCopy returns the current version of a job, or the stable one while a migration holds the current one back.
func versionToCopy(snap *state.Snapshot, job *state.Job) *state.Job {
	var stable *state.Job
	if job.Rollout.AwaitsBefore() || len(snap.PendingHooks(job)) > 0 {
		stable = snap.StableVersion(job, "")
	}
	return cmp.Or(stable, snap.JobVersion(job.Namespace, job.ID, job.Version), job)
}

// groupTask is a task and the name of its group.
type groupTask struct {
	group string
	task  *state.Task
}

// isMeantToRun reports whether the current version of a job keeps the task running.
func (t groupTask) isMeantToRun(job *state.Job) bool {
	g := job.Group(t.group)
	if job.Stop || state.RunsToEnd(job.Type) || g == nil || job.CountInForce(g) == 0 || g.MayComplete() {
		return false
	}
	return t.task.Lifecycle == nil || t.task.Lifecycle.Sidecar
}

// taskToCopy returns the only task that matches a request. A task with a lifecycle must be named.
func taskToCopy(job *state.Job, req *api.ExecJobRequest) (groupTask, error) {
	const maxListed = 10

	var matches []groupTask
	var choices []string
	for _, g := range job.TaskGroups {
		for i, t := range g.Tasks {
			choice := "--task " + t.Name
			if len(job.TaskGroups) > 1 {
				choice = "--group " + g.Name + " " + choice
			}
			choices = append(choices, choice)

			selected := t.Name == req.Task || req.Task == "" && t.Lifecycle == nil
			if selected && cmp.Or(req.Group, g.Name) == g.Name {
				matches = append(matches, groupTask{g.Name, &g.Tasks[i]})
			}
		}
	}
	if len(matches) == 1 {
		return matches[0], nil
	}

	problem := "several tasks"
	if len(matches) == 0 {
		problem = "no such task"
	}
	if len(choices) > maxListed {
		choices = slices.Replace(choices, maxListed, len(choices), "…")
	}
	return groupTask{}, api.NewError(api.CodeInvalid, "choose one of: "+strings.Join(choices, ", "), "job %s has %s",
		job.ID, problem)
}

// unlocatedVolume returns a writable volume of which several nodes have separate copies, if a service has not chosen
// one of them yet. A temporary container cannot make that choice, because it leaves no record.
func unlocatedVolume(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) string {
	if job.Type != state.JobTypeService || !g.MountsVolumes() || hasStarted(snap, job, g) {
		return ""
	}

	firstNode := map[string]string{}
	for n := range snap.PresentNodes() {
		for _, name := range g.KeptOn(n, 0) {
			isCreated := snap.Volume(snap.VolumeKey(job.Namespace, name, true)) != nil
			if other, seen := firstNode[name]; seen && other != n.ID && !isCreated {
				return name
			}
			firstNode[name] = n.ID
		}
	}
	return ""
}

// hasStarted reports whether a group, its before_deploy command or a group that it replaces has run.
func hasStarted(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) bool {
	allocs := slices.Collect(snap.AllocsByJob(job.Namespace, job.ID))
	for run := range snap.OneOffs(job.Namespace, job.ID) {
		if run.OneOff.Kind == state.OneOffBefore {
			allocs = slices.AppendSeq(allocs, snap.AllocsByJob(run.Namespace, run.ID))
		}
	}

	allocs = slices.DeleteFunc(allocs, func(a *state.Alloc) bool { return a.TaskGroup != g.Name })
	return slices.ContainsFunc(append(allocs, snap.ReplacedAllocs(job, g)...), (*state.Alloc).HasStarted)
}
