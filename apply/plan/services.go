package plan

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/routeurl"
)

// Services describes the tasks of a stored job, and those of its previous version that it lacks. old is nil for a new
// job, and next for a pruned one.
func Services(old, next *state.Job) (all []api.PlannedService) {
	var diff []state.DiffLine
	if old != nil && next != nil && old.Version != next.Version {
		diff = state.DiffJobs(old, next)
	}
	changesAll := slices.ContainsFunc(diff, func(d state.DiffLine) bool { return !strings.HasPrefix(d.Path, "group.") })

	for g, t := range tasksOf(next) {
		s := api.PlannedService{Namespace: next.Namespace, Job: next.ID, Name: t.Name, Action: api.PlanKeep}
		s.Image, _ = t.TaskImage()
		before := counterpart(old, next, g, t)
		if before != nil {
			if image, _ := before.TaskImage(); image != s.Image {
				s.PreviousImage = image
			}
		}

		switch ran := before != nil && !old.Stop; {
		case next.Stop && ran:
			s.Action = api.PlanRemove
		case next.Stop:
		case !ran:
			s.Action = api.PlanCreate
		case isEdited(diff, g.Name), changesAll && !state.SameWork(old, next, g.Name):
			s.Action = api.PlanUpdate
		}
		all = append(all, s)
	}

	for g, t := range tasksOf(old) {
		if !old.Stop && counterpart(next, old, g, t) == nil {
			s := api.PlannedService{Namespace: old.Namespace, Job: old.ID, Name: t.Name, Action: api.PlanRemove}
			s.Image, _ = t.TaskImage()
			all = append(all, s)
		}
	}
	return all
}

// tasksOf iterates over the tasks of a job, which may be nil.
func tasksOf(j *state.Job) iter.Seq2[*state.TaskGroup, *state.Task] {
	return func(yield func(*state.TaskGroup, *state.Task) bool) {
		for i := 0; j != nil && i < len(j.TaskGroups); i++ {
			g := &j.TaskGroups[i]
			for k := range g.Tasks {
				if !yield(g, &g.Tasks[k]) {
					return
				}
			}
		}
	}
}

// counterpart returns the task of other, which may be nil, that stands for a task of own. It may be in another group.
func counterpart(other, own *state.Job, g *state.TaskGroup, t *state.Task) *state.Task {
	in := func(j *state.Job, group string) *state.Task {
		if j == nil || j.Group(group) == nil {
			return nil
		}
		return j.Group(group).Task(t.Name)
	}
	if same := in(other, g.Name); same != nil {
		return same
	}

	for group, moved := range tasksOf(other) {
		if moved.Name == t.Name && in(own, group.Name) == nil {
			return moved
		}
	}
	return nil
}

func isEdited(diff []state.DiffLine, group string) bool {
	return slices.ContainsFunc(diff, func(d state.DiffLine) bool {
		return strings.HasPrefix(d.Path+".", "group."+group+".")
	})
}

// AddDeployment adds the URLs and the downtime to the Services of a job. after has the job, and routing is its.
func AddDeployment(
	services []api.PlannedService, after *state.Snapshot, routing *state.Routing, j *state.Job, view *state.PlanView,
) {
	i := 0
	for g, t := range tasksOf(j) {
		var routes []state.IngressRoute
		for _, s := range g.AllServices() {
			row := after.ServiceName(j.Namespace, s.Name)
			isOwn := s.TaskName == t.Name || s.TaskName == ""
			if row != nil && isOwn && !j.Stop {
				routes = append(routes, routing.ServiceRoutes(row, after.Offers(row.Namespace, row.Name))...)
			}
		}
		routes = slices.DeleteFunc(routes, func(r state.IngressRoute) bool { return !r.BelongsTo(j.ID) })

		services[i].URLs = routeurl.Of(routes, nil) // only operators may read entry points
		services[i].Downtime = slices.ContainsFunc(view.Groups, func(p state.GroupPlan) bool {
			return p.TaskGroup == g.Name && p.Downtime
		})
		i++
	}
}

// Volumes describes the volumes that a job mounts, and those that only its stored version in snap does. nodes is the
// result of Project.PlaceVolumes, or nil.
func Volumes(snap *state.Snapshot, j *state.Job, nodes map[string]string) (all []api.PlannedVolume) {
	byName := map[string]api.PlannedVolume{}
	for name := range mountsOf(snap.Job(j.Namespace, j.ID)) {
		byName[name] = api.PlannedVolume{Namespace: j.Namespace, Name: name, Action: api.PlanRemove}
	}

	for name, r := range mountsOf(j) {
		key := snap.VolumeKey(j.Namespace, name, r.Named())
		planned := api.PlannedVolume{Namespace: j.Namespace, Name: name, Action: api.PlanKeep}
		hasData := snap.VolumeExists(key) || snap.AwaitsData(key) || len(snap.UnlistedCopies(key)) > 0
		planned.Unfilled = isUnfilled(snap.Volume(key))
		if !hasData && creates(r) {
			planned.Action, planned.NodeID = api.PlanCreate, nodes[name]
		}
		byName[name] = planned
	}

	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	return all
}

// Filled returns the names of the volumes of a stored job that exist and have their files.
func Filled(snap *state.Snapshot, j *state.Job) (names []string) {
	for name, r := range mountsOf(j) {
		key := snap.VolumeKey(j.Namespace, name, r.Named())
		if snap.VolumeExists(key) && !isUnfilled(snap.Volume(key)) {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names
}

func isUnfilled(v *state.Volume) bool { return v != nil && (v.Unfilled || v.Deleted) }

func creates(r state.VolumeRequest) bool { return r.Create || r.Named() || r.CapacityMB > 0 }

// mountsOf returns a request for each volume of a job, which may be nil. It prefers one that creates the volume.
func mountsOf(j *state.Job) map[string]state.VolumeRequest {
	mounts := map[string]state.VolumeRequest{}
	for i := 0; j != nil && i < len(j.TaskGroups); i++ {
		g := &j.TaskGroups[i]
		for _, r := range j.VolumeRequests(g) {
			for _, name := range r.Names(max(g.Count, 1)) {
				if !r.Dynamic() && !creates(mounts[name]) {
					mounts[name] = r
				}
			}
		}
	}
	return mounts
}
