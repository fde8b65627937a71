package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/model/soak/jobgen"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// A rule is a statement of the manual that must hold for a generated job once a step has finished.
type rule struct {
	name  string
	check func(context.Context, *outcome) error
}

const progressRule = "progress"

// rules returns the rules for a job. Each may rely on those before it.
func rules(want *jobgen.Job) []rule {
	if slices.ContainsFunc(want.Groups, (*jobgen.Group).Misbound) {
		return []rule{
			{progressRule, stepHasFinished}, {progressRule, sleepingGroupsWake}, {progressRule, findTasks},
			{"replicas", replicasRun}, {"health", deadRoutesAreReported},
		}
	}

	return []rule{
		{progressRule, stepHasFinished}, {progressRule, sleepingGroupsWake}, {progressRule, findTasks},
		{"replicas", replicasRun}, {"replicas", batchCompletes}, {"reruns", batchRunsOnce},
		{"addresses", addressesAreUnique}, {"addresses", portsRespond}, {"addresses", publishedPortsStay},
		{"templates", templatesAreRendered}, {"volumes", volumesKeepData}, {"volumes", eachTask(volumeSettingsApply)},
		{"volumes", eachTask(imageVolumeKeepsData)},
		{"environment", eachTask(environmentIsSet)}, {"secrets", eachTask(secretIsDelivered)},
		{"order", eachTask(initTasksRanInOrder)}, {"container", eachTask(containerSettingsApply)},
		{"mounts", eachTask(containerMountsApply)},
		{"services", servicesReachTheirPorts}, {"routes", routesReachTheirPorts}, {"routes", otherRoutesAreClosed},
		{"upstreams", upstreamsReachTheirPorts}, {"exposure", onlyPublishedPortsAreOpen}, {"policy", policyApplies},
		{"isolation", isolationApplies}, {"health", healthAgrees}, {"condition", conditionIsTrue},
	}
}

// outcome is what a step has led to.
type outcome struct {
	*trial
	want    *jobgen.Job // has no groups if the job is stopped
	allocs  []api.AllocListItem
	running []Process
	tasks   []runningTask // the processes that belong to a task of want
	unready string        // the allocation whose readiness probe fails
}

// runningTask is a process with its part of the job file.
type runningTask struct {
	Process
	group *jobgen.Group
	spec  *jobgen.Task
}

// check returns the first rule that does not hold, or nil.
func (t *trial) check(ctx context.Context) *violation {
	o := &outcome{trial: t, want: t.step().Want}
	if t.step().Action == jobgen.Stop {
		o.want = &jobgen.Job{Name: o.want.Name}
	}

	// On a busy machine, the rules take longer than a group needs to fall asleep.
	var waking sync.WaitGroup
	defer waking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	waking.Go(func() {
		for pause.For(ctx, 2*pollInterval) == nil {
			_ = sleepingGroupsWake(ctx, o) // it is also a rule, which reports errors
		}
	})

	for _, r := range rules(o.want) {
		if err := r.check(ctx, o); err != nil {
			return &violation{r.name, err}
		}
	}
	return nil
}

// findTasks samples the processes for the rules after it.
func findTasks(_ context.Context, o *outcome) error {
	o.running = o.processes()
	for _, g := range o.want.Groups {
		for _, p := range inGroup(o.running, g) {
			if i := slices.IndexFunc(g.Tasks, func(t *jobgen.Task) bool { return t.Name == p.task() }); i >= 0 {
				o.tasks = append(o.tasks, runningTask{p, g, g.Tasks[i]})
			}
		}
	}
	return nil
}

func inGroup(all []Process, g *jobgen.Group) []Process {
	return slices.DeleteFunc(slices.Clone(all), func(p Process) bool { return p.Env["NOMAD_GROUP_NAME"] != g.Name })
}

// sameItems compares two lists in any order.
func sameItems(got, want []string) error {
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		return fmt.Errorf("got %q, want %q", got, want)
	}
	return nil
}

// stepHasFinished checks that the API reports no work in progress, and the right result for the deployment.
func stepHasFinished(ctx context.Context, o *outcome) error {
	return o.try(ctx, func(ctx context.Context, c *api.Client) error {
		deployments, _, err := c.JobDeployments(ctx, o.want.Name, o.query())
		if err != nil {
			return err
		}
		if err := o.checkDeployments(deployments); err != nil {
			return err
		}

		job, _, err := c.Job(ctx, o.want.Name, o.query())
		if err != nil {
			return err
		}
		o.versions[o.taken-1] = job.Version
		if o.allocs, _, err = c.Allocations(ctx, o.query()); err != nil {
			return err
		}

		for _, a := range o.allocs {
			isRunning := a.DesiredStatus == state.DesiredRun && a.ClientStatus == state.ClientRunning &&
				a.Health != state.HealthStarting
			isCurrent := a.JobVersion >= o.oldestVersion(a.TaskGroup)
			if isSettled := isRunning && isCurrent; active(a) && !isSettled {
				return fmt.Errorf("%s of version %d is %s, desired: %s", a.Name, a.JobVersion, a.ClientStatus,
					a.DesiredStatus)
			}
		}
		return nil
	})
}

// oldestVersion returns the lowest job version that a group's allocations may have.
func (o *outcome) oldestVersion(group string) uint64 {
	changesFile := o.step().Action == jobgen.Run || o.step().Action == jobgen.Revert
	if o.taken == 1 || !changesFile || o.submitted <= o.versions[o.taken-2] {
		return 0
	}

	for _, g := range o.want.Groups {
		old := o.steps[o.taken-2].Want.Group(g.ID)
		if g.Name != group || old == nil {
			continue
		}

		before := *old
		if !slices.ContainsFunc(g.Tasks, func(t *jobgen.Task) bool { return old.Network(t) != g.Network(t) }) {
			before.Mode = g.Mode // spelling out the default is not a change
		}
		runsAgain := o.want.Exits && !sameAllocations(&before, g)
		if runsAgain || !reflect.DeepEqual(old.Tasks, g.Tasks) {
			return o.submitted
		}
	}
	return 0
}

func (o *outcome) checkDeployments(all []api.DeploymentView) error {
	result := ""
	for _, d := range all {
		if d.Status == state.RolloutRunning || d.Status == state.RolloutPaused {
			return fmt.Errorf("the deployment of version %d is %s: %s", d.JobVersion, d.Status, d.StatusDescription)
		}
		if d.JobVersion == o.submitted {
			result = d.Status
		}
	}

	action := o.step().Action
	if action == jobgen.Break && result != state.RolloutFailed {
		return fmt.Errorf("the deployment of the broken version is %q", result)
	}
	if action == jobgen.Run && result == state.RolloutFailed {
		return errors.New("the deployment has failed")
	}
	return nil
}

// sleepingGroupsWake checks that a request wakes a group that scales to zero, which the other rules need.
func sleepingGroupsWake(ctx context.Context, o *outcome) error {
	for _, g := range o.want.Groups {
		if g.Scaling != jobgen.ToZero {
			continue
		}
		if _, err := o.route(o.nextNode(), g.Routes()[0]).get(ctx); err != nil {
			return fmt.Errorf("wake group %s: %w", g.Name, err)
		}
	}
	return nil
}

// idleGroupsSleep checks that the groups that scale to zero have no process. A failed deployment keeps them awake.
func (t *trial) idleGroupsSleep() error {
	for _, g := range t.step().Want.Groups {
		if g.Scaling == jobgen.ToZero && !t.step().Failed && len(inGroup(t.processes(), g)) > 0 {
			return fmt.Errorf("group %s is idle, but does not sleep", g.Name)
		}
	}
	return nil
}

// instances returns the indexes or, for a system job, the nodes that must have an allocation of a group.
func (t *trial) instances(j *jobgen.Job, g *jobgen.Group) (all []string) {
	if !j.PerNode() {
		for i := range g.Replicas {
			all = append(all, strconv.Itoa(i))
		}
		return all
	}

	all = t.cluster.Nodes()
	if len(g.Volumes) > 0 {
		return all[len(all)-1:]
	}
	return all
}

// replicasRun checks that each task has one process of the right release for each replica, and that nothing else runs.
func replicasRun(_ context.Context, o *outcome) error {
	const format = "%s.%s[%s].%s release %v"
	var got, want []string
	for _, p := range o.running {
		instance := p.Env["NOMAD_ALLOC_INDEX"]
		if o.want.PerNode() {
			instance = o.nodes[p.Node].name
		}
		got = append(got, fmt.Sprintf(format, p.Env["NOMAD_JOB_ID"], p.Env["NOMAD_GROUP_NAME"], instance, p.task(),
			p.Env["RELEASE"]))
	}
	if o.want.Exits {
		return sameItems(got, nil)
	}

	for _, g := range o.want.Groups {
		for _, instance := range o.instances(o.want, g) {
			for _, t := range g.Tasks {
				want = append(want, fmt.Sprintf(format, o.want.Name, g.Name, instance, t.Name, t.Release))
			}
		}
	}
	return sameItems(got, want)
}

// batchCompletes checks that each part of a batch job has completed with the current tasks.
func batchCompletes(_ context.Context, o *outcome) error {
	if !o.want.Exits {
		return nil
	}

	for _, g := range o.want.Groups {
		oldest := o.oldestVersion(g.Name)
		for _, instance := range o.instances(o.want, g) {
			if !slices.ContainsFunc(o.allocs, func(a api.AllocListItem) bool {
				isInstance := instance == a.NodeName || instance == strconv.Itoa(a.Index)
				return a.JobID == o.want.Name && a.TaskGroup == g.Name && isInstance && a.JobVersion >= oldest &&
					a.ClientStatus == state.ClientComplete
			}) {
				return fmt.Errorf("%s[%s] has not completed", g.Name, instance)
			}
		}
	}
	return nil
}

// batchRunsOnce checks that a part of a batch job that has completed runs again only if its tasks change.
func batchRunsOnce(_ context.Context, o *outcome) error {
	if !o.want.Exits || o.taken == 1 || o.step().Action != jobgen.Run {
		return nil
	}

	for _, g := range o.want.Groups {
		old := o.steps[o.taken-2].Want.Group(g.ID)
		if old == nil || old.Count != g.Count || !sameAllocations(old, g) {
			continue
		}
		for _, a := range o.allocs {
			if a.JobID == o.want.Name && a.TaskGroup == g.Name && a.JobVersion > o.versions[o.taken-2] {
				return fmt.Errorf("%s has run again with version %d", a.Name, a.JobVersion)
			}
		}
	}
	return nil
}

// templatesAreRendered checks the files and the environment of each task.
func templatesAreRendered(_ context.Context, o *outcome) error {
	for _, t := range o.tasks {
		secret := ""
		for _, template := range t.spec.Templates {
			var want []string
			switch {
			case template.Variable:
				secret = o.site.Namespace
				want = []string{"SECRET=" + secret}
			case template.Service != "":
				for _, l := range o.backends(named(template.Service)) {
					want = append(want, l.addr())
				}
			default:
				want = []string{t.allocID()}
			}

			text, err := os.ReadFile(t.Path(path.Join(t.Env["NOMAD_TASK_DIR"], template.File)))
			if err := errors.Join(err, sameItems(strings.Fields(string(text)), want)); err != nil {
				return fmt.Errorf("file %s of %s: %w", template.File, o.describe(t.Process), err)
			}
		}
		if t.Env["SECRET"] != secret {
			return fmt.Errorf("%s has SECRET=%s, want %q", o.describe(t.Process), t.Env["SECRET"], secret)
		}
	}
	return nil
}

// volumesKeepData writes a file through the first task that mounts a volume. Every task must see it from then on.
func volumesKeepData(_ context.Context, o *outcome) error {
	for _, t := range o.tasks {
		for _, name := range t.group.Volumes {
			if err := o.checkMarker(t, name, t.volumePath(name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// imageVolumeKeepsData is like volumesKeepData for the VOLUME of an image. Under another name, a task has another one.
func imageVolumeKeepsData(o *outcome, t runningTask) error {
	if !t.spec.ImageVolume || o.site.Simulated {
		return nil
	}
	return o.checkMarker(t, o.want.Name+"."+t.group.Name+"."+t.spec.Name, t.Path(jobgen.ImageVolumePath))
}

// checkMarker checks that a task sees the marker of a volume in dir. The first call for a volume writes it.
func (o *outcome) checkMarker(t runningTask, volume, dir string) error {
	file, want := dir+"/marker", o.site.Namespace+"/"+volume
	if !slices.Contains(o.marked, volume) {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			return err
		}
		o.marked = append(o.marked, volume)
	}

	if got, err := os.ReadFile(file); string(got) != want {
		return errors.Join(fmt.Errorf("%s sees %q in volume %s", o.describe(t.Process), got, want), err)
	}
	return nil
}

// healthAgrees checks that `drover health` reports a failed version, and nothing about a job that works.
func healthAgrees(ctx context.Context, o *outcome) error {
	problems, err := o.problems(ctx)
	switch {
	case err != nil:
		return err
	case o.step().Failed && len(problems) == 0:
		return errors.New("the failed deployment is not reported")
	case !o.step().Failed && len(problems) > 0:
		return fmt.Errorf("the job works, but health reports %q", problems)
	}
	return nil
}

// conditionIsTrue compares the job's condition with the step that was taken and with the processes that run.
func conditionIsTrue(ctx context.Context, o *outcome) error {
	want := state.JobIsServing
	switch step := o.step(); {
	case step.Action == jobgen.Stop:
		want = state.JobIsStopped
	case o.want.Exits, o.want.Batch() && len(o.tasks) == 0:
		want = state.JobIsComplete
	case step.Failed:
		want = state.JobDeploymentFailed
	case o.isRolledBack():
		want = state.JobIsRolledBack
	case len(o.tasks) == 0:
		want = state.JobIsScaledToZero
	case state.RunsToEnd(o.want.Type):
		want = state.JobIsRunning
	}

	allocs := map[string]bool{}
	for _, t := range o.tasks {
		allocs[t.allocID()] = true
	}

	return o.try(ctx, func(ctx context.Context, c *api.Client) error {
		job, _, err := c.Job(ctx, o.want.Name, o.query())
		if err != nil {
			return err
		}

		got := job.JobSummary.Condition
		wrongVersion := want == state.JobIsServing && !slices.Equal(got.Serving, []uint64{job.Version})
		if got.Code != want || got.Ready != len(allocs) || wrongVersion {
			return fmt.Errorf("the condition is %+v, want %s with %d ready", got, want, len(allocs))
		}
		return nil
	})
}

// isRolledBack reports whether the job's version is the result of an automatic rollback that no user has accepted, by
// running the same job again or by starting it.
func (t *trial) isRolledBack() bool {
	accepting := []jobgen.Action{jobgen.Run, jobgen.Start}
	i := t.taken - 1
	for i > 0 && t.versions[i-1] == t.versions[i] && !slices.Contains(accepting, t.steps[i].Action) {
		i--
	}
	return t.steps[i].Action == jobgen.Break
}

// problems returns what `drover health` reports about the trial's namespace and about the cluster itself.
func (t *trial) problems(ctx context.Context) (all []string, err error) {
	err = t.try(ctx, func(ctx context.Context, c *api.Client) error {
		overview, err := c.Overview(ctx)
		if err != nil {
			return err
		}
		for _, p := range overview.Problems {
			if p.Subject.Namespace == t.site.Namespace || p.Subject.Namespace == "" {
				all = append(all, describeProblems(p))
			}
		}
		return nil
	})
	return all, err
}
