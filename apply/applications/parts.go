package applications

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// View adds the processes, commands and volumes to the entry of an application.
func (r *Reader) View(a *Application, item appview.ApplicationListItem) *appview.ApplicationView {
	v := &appview.ApplicationView{
		ApplicationListItem: item, Processes: []appview.ApplicationProcess{},
		Commands: []appview.ApplicationCommand{}, Volumes: []appview.ApplicationVolume{},
	}
	uses := map[string]int{}
	for _, j := range a.jobs {
		for i := range j.TaskGroups {
			uses[r.shortName(j, &j.TaskGroups[i])]++
		}
	}

	for _, j := range a.jobs {
		switch {
		case j.ScheduleOf != "": // listed with its owner's group
		case j.StartsRuns():
			v.Commands = append(v.Commands, r.command(j.ID, j, &j.TaskGroups[0]))
			for i := range j.TaskGroups {
				addMounts(v, j.ID, j, &j.TaskGroups[i])
			}
		default:
			r.addGroups(v, j, uses)
		}
	}
	return v
}

// shortName returns the name that users know a group by. The only group of a job file often has a generic one.
func (r *Reader) shortName(j *state.Job, g *state.TaskGroup) string {
	if len(j.TaskGroups) == 1 && !origin.FollowsDocker(j) {
		return j.ID
	}
	return g.Name
}

// addGroups adds the groups of a job that has allocations. uses counts the application's groups by shortName.
func (r *Reader) addGroups(v *appview.ApplicationView, j *state.Job, uses map[string]int) {
	counts, standing := r.Counts(r.Snap, j).Summary, r.Standing(j)
	newer := images.Newer(r.Snap, j)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		name := r.shortName(j, g)
		if g.Schedule == nil && uses[name] > 1 {
			name = j.ID + "/" + g.Name
		}
		running := r.runningGroup(j, g)
		addMounts(v, name, j, running)

		if g.Schedule != nil {
			c := r.scheduledGroup(j, g)
			c.NewerImage = newerIn(g, newer)
			v.Commands = append(v.Commands, c)
			continue
		}

		p := process(name, j, running, counts[g.Name])
		p.State, p.NewerImage = r.groupStanding(j, g, standing), newerIn(g, newer)
		v.Processes = append(v.Processes, p)
	}
}

func process(name string, j *state.Job, g *state.TaskGroup, counts api.GroupSummary) appview.ApplicationProcess {
	main := mainTask(g)
	p := appview.ApplicationProcess{
		Name: name, Job: j.ID, JobType: j.Type, Group: g.Name, Tasks: []string{main.Name},
		Ready:  min(counts.Ready, counts.Wanted), // a deployment may add allocations before it stops others
		Wanted: counts.Wanted, Sleeping: counts.Sleeping,
	}
	p.Image, _ = main.TaskImage()
	for _, t := range g.Tasks {
		if t.Name != main.Name {
			p.Tasks = append(p.Tasks, t.Name)
		}
	}
	return p
}

func mainTask(g *state.TaskGroup) *state.Task { return cmp.Or(g.MainTask(), &g.Tasks[0]) }

// groupStanding returns the standing that a job would have with only one of its groups. It is never more urgent than
// ofJob. A failed deployment does not count, because the group may still be serving.
func (r *Reader) groupStanding(j *state.Job, g *state.TaskGroup, ofJob state.Standing) state.Standing {
	// With Blocked, the standing is derived from the allocations, and not from the counters of the whole job.
	alone := *j
	alone.TaskGroups, alone.Rollout, alone.Blocked = []state.TaskGroup{*g}, nil, &state.Blocked{}
	if j.Blocked != nil && j.Blocked.Groups[g.Name] > 0 {
		alone.Blocked.Groups = map[string]int{g.Name: j.Blocked.Groups[g.Name]}
	}

	s := r.Standing(&alone)
	if s == state.StandingComplete && g.Count == 0 && !state.OnEveryNode(j.Type) {
		return state.StandingStopped // scaled to zero
	}

	deploying := ofJob == state.StandingRollout || ofJob == state.StandingPromote
	if deploying && s == state.StandingRunning && r.isRollingOut(j, g) {
		return ofJob
	}
	if s.Rank() < ofJob.Rank() {
		return ofJob
	}
	return s
}

// isRollingOut reports whether a group has canaries, or allocations that the current version has yet to replace.
func (r *Reader) isRollingOut(j *state.Job, g *state.TaskGroup) bool {
	for a := range r.Snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != g.Name || !r.Snap.Live(a) {
			continue
		}

		from := r.Snap.JobVersion(j.Namespace, j.ID, a.JobVersion)
		if a.Canary || from == nil || !r.Snap.Equivalent(from, j, g.Name) {
			return true
		}
	}
	return false
}

// newerIn returns the first of a job's newer images that a group uses, or nil.
func newerIn(g *state.TaskGroup, newer []state.NewerImage) *state.NewerImage {
	for i, n := range newer {
		if slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return t.ImageDigest() == n.Digest }) {
			return &newer[i]
		}
	}
	return nil
}

// scheduledGroup describes the periodic job of a group, or the group if the cluster has yet to register that job.
func (r *Reader) scheduledGroup(j *state.Job, g *state.TaskGroup) appview.ApplicationCommand {
	if periodic := r.Snap.Job(j.Namespace, j.ScheduleID(g.Name)); periodic != nil && periodic.ScheduleOf == j.ID {
		return r.command(g.Name, periodic, &periodic.TaskGroups[0])
	}

	c := commandOf(g.Name, g)
	c.Schedule, c.TimeZone, c.State = []string{g.Schedule.Cron}, g.Schedule.TimeZone, state.StandingStarting
	if j.Stop {
		c.State = state.StandingStopped
	}
	return c
}

// command describes a periodic or parameterized job. g is its first group.
func (r *Reader) command(name string, j *state.Job, g *state.TaskGroup) appview.ApplicationCommand {
	c := commandOf(name, g)
	c.Job, c.State, c.Parameterized = j.ID, r.Standing(j), j.ParameterizedJob != nil
	c.LastRun, c.NewerImage = r.lastRun(j), newerIn(g, images.Newer(r.Snap, j))
	if p := j.Periodic; p != nil {
		c.Schedule, c.TimeZone = p.Specs, p.TimeZone
		if p.Spec != "" {
			c.Schedule = []string{p.Spec}
		}
	}
	if next := r.NextRuns(j); len(next) > 0 {
		c.NextRun = next[0]
	}
	return c
}

func commandOf(name string, g *state.TaskGroup) appview.ApplicationCommand {
	c, t := appview.ApplicationCommand{Name: name}, mainTask(g)
	c.Image, _ = t.TaskImage()
	for _, key := range []string{"entrypoint", "command", "args"} {
		switch value := t.Config[key].(type) {
		case string:
			c.Command = append(c.Command, value)
		case []any:
			for _, word := range value {
				c.Command = append(c.Command, fmt.Sprint(word))
			}
		}
	}
	return c
}

// lastRun returns the newest run of a job, or nil.
func (r *Reader) lastRun(j *state.Job) *appview.ApplicationRun {
	runs := status.RunsOf(r.Snap, j)
	run, result := runs.LastFinished, "succeeded"
	switch active := runs.LastActive; {
	case active != nil && (run == nil || active.CreateIndex > run.CreateIndex):
		run, result = active, "running"
	case run == nil:
		return nil
	case status.Interruption(r.Snap, run) != "", status.OfJob(r.Snap, run).Code == state.JobHasFailed:
		result = "failed"
	case run.Stop:
		result = "stopped"
	}
	return &appview.ApplicationRun{Job: run.ID, Time: r.Snap.Date(run.SubmitTime), Result: result}
}

// addMounts adds the volumes that the tasks of a group mount. name is that of its process or command.
func addMounts(v *appview.ApplicationView, name string, j *state.Job, g *state.TaskGroup) {
	for _, t := range g.Tasks {
		for _, m := range t.VolumeMounts {
			req := g.Volumes[m.Volume]
			i := slices.IndexFunc(v.Volumes, func(known appview.ApplicationVolume) bool {
				return known.Name == req.Source && known.PerAlloc == req.PerAlloc
			})
			if i < 0 {
				i = len(v.Volumes)
				v.Volumes = append(v.Volumes,
					appview.ApplicationVolume{Name: req.Source, Type: req.Type, PerAlloc: req.PerAlloc})
			}

			mount := appview.ApplicationMount{
				Process: name, Job: j.ID, Group: g.Name, Path: m.Destination, ReadOnly: req.ReadOnly || m.ReadOnly,
			}
			if !slices.Contains(v.Volumes[i].Mounts, mount) {
				v.Volumes[i].Mounts = append(v.Volumes[i].Mounts, mount)
			}
		}
	}
}
