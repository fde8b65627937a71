package state

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// A group of a service job can run on a schedule. It has no allocations in that job. Instead, the cluster registers it
// as the periodic job JOB-GROUP whenever a deployment succeeds, so that its runs have the code that the other groups
// run. From level 7 on.

// GroupSchedule is the schedule of such a group.
type GroupSchedule struct {
	Cron     string // as in Periodic.Spec
	TimeZone string // IANA time zone; "" means UTC
}

// ScheduleID returns the ID of the periodic job that runs a group with a schedule.
func (j *Job) ScheduleID(group string) string { return j.ID + "-" + group }

// usesReleaseFields reports whether the job, which may be nil, needs feature.Releases.
func (j *Job) usesReleaseFields() bool {
	uses := func(g TaskGroup) bool { return g.Schedule != nil || g.Update.FallBackTogether }
	return j != nil && (j.ScheduleOf != "" || slices.ContainsFunc(j.TaskGroups, uses))
}

// withoutScheduleOf returns a submitted job without ScheduleOf, which its new version would keep.
func (j *Job) withoutScheduleOf() *Job {
	if j.ScheduleOf != "" {
		j = new(*j)
		j.ScheduleOf = ""
	}
	return j
}

// releasedVersion returns the newest version whose deployment has succeeded since the job was last started, or nil.
func (s *Snapshot) releasedVersion(j *Job) *Job {
	for v, r := range s.rolloutsOf(j) {
		if r.succeeded() && !r.AwaitsBefore() {
			return v
		}
		if r.Fresh {
			break
		}
	}
	return nil
}

// periodicJob returns the job that runs a group of the version j on its schedule.
func (j *Job) periodicJob(from *TaskGroup) *Job {
	g := *from
	g.Count, g.Schedule = 1, nil
	g.Services, g.DependsOn = nil, nil
	g.Update, g.Migrate = UpdateStrategy{}, MigrateStrategy{}
	g.Tasks = slices.Clone(g.Tasks)
	for i := range g.Tasks {
		g.Tasks[i].Services, g.Tasks[i].BeforeDeploy = nil, nil
	}

	id := j.ScheduleID(g.Name)
	return &Job{
		Namespace: j.Namespace, ID: id, Name: id, ScheduleOf: j.ID, Type: JobTypeBatch, Region: j.Region,
		Datacenters: j.Datacenters, NodePool: j.NodePool, Priority: j.Priority, Constraints: j.Constraints,
		Affinities: j.Affinities, Meta: j.Meta, ImagePlatforms: j.ImagePlatforms, TaskGroups: []TaskGroup{g},
		Periodic: from.Schedule.periodic(),
	}
}

func (s *GroupSchedule) periodic() *Periodic {
	return &Periodic{Spec: s.Cron, TimeZone: s.TimeZone, ProhibitOverlap: true, Enabled: true}
}

// syncSchedules makes the periodic jobs of a job match its released version, and stops or purges them with it.
func (t *tx) syncSchedules(namespace, id string) {
	j := t.next.Job(namespace, id)
	if j.Type != JobTypeService {
		return
	}

	wanted := map[string]*Job{}
	if v := t.next.releasedVersion(j); v != nil && !j.Stop {
		for i := range v.TaskGroups {
			if g := &v.TaskGroups[i]; g.Schedule != nil {
				wanted[v.ScheduleID(g.Name)] = v.periodicJob(g)
			}
		}
	}

	for _, old := range slices.Collect(t.next.JobsByPrefix(namespace, j.ScheduleID(""))) {
		if old.ScheduleOf == id && old.Periodic != nil && wanted[old.ID] == nil {
			// It fails only for a job that does not exist.
			_, _ = StopJob{Namespace: namespace, JobID: old.ID, Purge: j.Purge}.apply(t)
			t.setPaused(namespace, old.ID, old.Paused) // this stop is not a user's
		}
	}

	for _, name := range sortedKeys(wanted) {
		// Another job can have the name only if the user has deleted this one during a deployment that removes it.
		if old := t.next.Job(namespace, name); old == nil || old.ScheduleOf == id {
			t.registerSchedule(old, wanted[name])
			t.joinStack(namespace, name, j.Stack)
		}
	}
}

// schedules reports whether the job has the scheduled group that a periodic job runs.
func (j *Job) schedules(id string) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return g.Schedule != nil && j.ScheduleID(g.Name) == id
	})
}

// registerSchedule stores the periodic job of a group in place of old, which may be nil. One that is paused gets the
// new code too, but stays paused unless its cron expression has changed.
func (t *tx) registerSchedule(old, spec *Job) {
	staysPaused := old != nil && old.Paused && old.Periodic.Spec == spec.Periodic.Spec
	if staysPaused && old.SpecEqual(spec) {
		return
	}

	RegisterJob{Job: spec}.register(t, old)
	if staysPaused {
		_, _ = StopJob{Namespace: spec.Namespace, JobID: spec.ID}.apply(t) // it fails only for a missing job
	}
}

// setPaused sets Job.Paused, if the job runs a scheduled group.
func (t *tx) setPaused(namespace, id string, paused bool) {
	old := t.next.Job(namespace, id)
	if t.next.meta.Level < feature.KeptOperations || old == nil || old.ScheduleOf == "" || old.Periodic == nil {
		return
	}

	// Once the group is removed or its job is stopped, no release would start it.
	owner := t.next.Job(namespace, old.ScheduleOf)
	paused = paused && owner != nil && !owner.Stop && owner.schedules(id)
	if paused != old.Paused {
		j := *old
		j.Paused = paused
		t.putJob(&j)
	}
}

// checkSchedules refuses a change of a job that runs another's group, and two claims to the ID of such a job.
func (s *Snapshot) checkSchedules(j *Job) error {
	old := s.Job(j.Namespace, j.ID)
	if old != nil && old.ScheduleOf != "" && old.SpecEqual(j) {
		return nil // it is being started
	}
	if owner := s.scheduleOwner(j.Namespace, j.ID, ""); owner != "" {
		return fmt.Errorf("register job %q: that name belongs to a scheduled group of job %q; change that job, or "+
			"choose another name: %w", j.ID, owner, ErrConflict)
	}

	for _, g := range j.TaskGroups {
		if g.Schedule == nil {
			continue
		}

		id := j.ScheduleID(g.Name)
		other := s.Job(j.Namespace, id)
		if (other != nil && other.ScheduleOf != j.ID) || s.scheduleOwner(j.Namespace, id, j.ID) != "" {
			return fmt.Errorf("register job %q: the schedule of %q needs the job name %q, which is in use; rename "+
				"it, or delete that job: %w", j.ID, g.Name, id, ErrConflict)
		}
	}
	return nil
}

// scheduleOwner returns a job other than except whose scheduled group has or will get a job ID, or "".
func (s *Snapshot) scheduleOwner(namespace, id, except string) string {
	if j := s.Job(namespace, id); j != nil && j.ScheduleOf != "" && j.ScheduleOf != except {
		return j.ScheduleOf
	}

	for i := range id {
		if id[i] != '-' || id[:i] == except {
			continue
		}
		if j := s.Job(namespace, id[:i]); j != nil {
			if g := j.Group(id[i+1:]); g != nil && g.Schedule != nil {
				return j.ID
			}
		}
	}
	return ""
}

func (v validation) schedule(j *Job, g *TaskGroup) {
	const at = "schedule"
	if g.Schedule == nil {
		return
	}

	switch id := j.ScheduleID(g.Name); {
	case j.Type != JobTypeService:
		v.errorf(at, "is only valid for service jobs, not %s jobs; give a batch job a periodic block", j.Type)
	case g.Count != 0 || g.Scaling != nil:
		v.errorf(at, "requires count = 0 and no scaling block, because the group runs only as job %q", id)
	case !g.RollsOut():
		v.errorf(at, "requires deployments; set update.max_parallel to 1 or more")
	case len(id) > maxParentBytes || checkWideName(id, forbiddenInJobID+"/") != nil:
		v.errorf(at, "requires that %q is a valid job ID of at most %d bytes; rename the group",
			truncate(id, maxNameBytes), maxParentBytes)
	}

	// Access to volumes is checked for the group's allocations, and it has none.
	for _, name := range sortedKeys(g.Volumes) {
		if g.Volumes[name].PerAlloc {
			v.errorf(at, "cannot be combined with per_alloc in volume %q; remove that", name)
		}
	}

	if len(g.Schedule.Cron) > maxSpecBytes {
		v.errorf(at+".cron", "must be at most %d bytes", maxSpecBytes)
	} else if _, err := g.Schedule.periodic().Schedule(); err != nil {
		v.errorf(at, "%v", err)
	}
}
