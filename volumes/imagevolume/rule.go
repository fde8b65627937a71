package imagevolume

import (
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// TaskKey identifies a task of a job.
type TaskKey struct{ Group, Task string }

// Declared holds the VOLUME directories of a task. A list is empty if the image could not be inspected.
type Declared struct {
	Running []string // of the container that the task replaces
	Image   []string // of the task's image
}

// Candidate is a task that gets a volume for each VOLUME.
type Candidate struct {
	Group *state.TaskGroup
	Task  *state.Task
	// Predecessor is the allocation whose directories the volumes would adopt, or nil.
	Predecessor *state.Alloc
}

// Candidates returns the tasks about which Keep needs to know what they declare.
func Candidates(snap *state.Snapshot, job *state.Job) (all []Candidate) {
	r := newRule(snap, job)
	if r == nil {
		return nil
	}

	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		if !r.replaces(g) || !r.gainsVolumes(g) {
			continue
		}

		last := r.resident(g)
		if last != nil && Absent(last) {
			last = nil
		}
		for k := range g.Tasks {
			if t := &g.Tasks[k]; r.keepsImageVolumes(t) {
				all = append(all, Candidate{g, t, last})
			}
		}
	}
	return all
}

// Keep gives a job that is about to be registered the volumes for the VOLUME directories of its images. job may be a
// shallow copy of a row. The rule is:
//
//   - A group with one replica gains them when it is new, or its allocations are replaced anyway.
//   - It keeps them whatever its count and its images become, until the job mounts something else there.
//   - Each replica has its own, and stops before its replacement starts.
//
// An error is a *Refusal.
func Keep(snap *state.Snapshot, job *state.Job, declared map[TaskKey]Declared) (warnings []string, err error) {
	r := newRule(snap, job)
	if r == nil {
		return nil, nil
	}

	next := *job
	next.TaskGroups = make([]state.TaskGroup, len(job.TaskGroups))
	for i := range job.TaskGroups {
		if next.TaskGroups[i], err = r.group(&job.TaskGroups[i], declared); err != nil {
			return nil, err
		}
	}

	job.TaskGroups = next.TaskGroups
	return append(r.warnings, r.dropped(job)...), nil
}

// Refusal explains why a version of a job would hide the data of a VOLUME, or give it two writers.
type Refusal struct{ Problem, Remedy string }

// Error returns the problem.
func (r *Refusal) Error() string { return r.Problem }

// rule holds what Keep compares a job with.
type rule struct {
	snap          *state.Snapshot
	bare, oldBare *state.Job // the job and old, without their image volumes
	old           *state.Job // nil if the job is new, or starts over after a purge
	warnings      []string
}

// newRule returns nil for a job that the rule does not cover.
func newRule(snap *state.Snapshot, job *state.Job) *rule {
	if snap.Level() < feature.KeptImageVolumes || job.Type != state.JobTypeService {
		return nil
	}

	r := &rule{snap: snap, bare: Without(job)}
	r.bare.Defaults = feature.ImageDefaults
	if old := snap.Job(job.Namespace, job.ID); old != nil && !old.Purge {
		r.old, r.oldBare = old, Without(old)
		if old.HasContainers() {
			r.bare.Defaults = old.Defaults
		}
	}
	return r
}

// replaces reports whether the new version starts new allocations of a group, even without new volumes.
func (r *rule) replaces(g *state.TaskGroup) bool {
	if r.old == nil || r.old.Stop {
		return true
	}
	return !state.SameWork(r.oldBare, r.bare, g.Name) && !state.Resizable(r.oldBare, r.bare, g.Name)
}

// gainsVolumes reports whether a group has one replica, and does not ask for two versions that run side by side.
func (r *rule) gainsVolumes(g *state.TaskGroup) bool {
	_, startsFirst := g.Surge()
	if g.MaxCount() > 1 || g.Schedule != nil || startsFirst || awaitsPromotion(g) {
		return false
	}

	// An older agent would mount an empty volume over the directory.
	if last := r.resident(g); last != nil {
		n := r.snap.Node(last.NodeID)
		return n == nil || n.Removed() || n.Level >= feature.KeptImageVolumes
	}
	return true
}

// keepsImageVolumes is false for the tasks whose VOLUME is emptied at each start, such as the containers of a pod.
func (r *rule) keepsImageVolumes(t *state.Task) bool {
	return r.bare.UsesImageDefaults(t) && !t.OneShot()
}

func awaitsPromotion(g *state.TaskGroup) bool { return g.Update.Canary > 0 && !g.Update.AutoPromote }

// resident returns the allocation that ran last as the group's first replica, or nil.
func (r *rule) resident(g *state.TaskGroup) *state.Alloc {
	if r.old == nil {
		return nil
	}
	return Residents(r.snap, r.old, g.Name)[0]
}

// group returns a submitted group with its image volumes.
func (r *rule) group(submitted *state.TaskGroup, declared map[TaskKey]Declared) (state.TaskGroup, error) {
	g := submitted.WithoutImageVolumes()
	replaced := r.replaces(&g)
	gains := replaced && r.gainsVolumes(&g)

	for i := range g.Tasks {
		t := &g.Tasks[i]
		paths, err := r.held(&g, t, replaced)
		if err != nil {
			return g, err
		}

		if gains && r.keepsImageVolumes(t) {
			d := declared[TaskKey{g.Name, t.Name}]
			paths = addPaths(paths, t, d.Running, d.Image, mountedPaths(&submitted.Tasks[i]))
		}
		for _, path := range slices.Sorted(slices.Values(paths)) {
			r.mount(&g, t, path)
		}
	}

	if !g.HasImageVolumes() {
		return g, nil
	}
	return g, r.allowOneWriter(&g)
}

// held returns the paths at which a task keeps the volumes of the stored job. A replacement forgets those that do not
// exist, so deleting a volume is a way to be rid of it.
func (r *rule) held(g *state.TaskGroup, t *state.Task, replaced bool) (paths []string, err error) {
	before := r.oldGroup(g.Name)
	if before == nil || before.Task(t.Name) == nil {
		return nil, nil
	}

	for _, m := range before.Task(t.Name).VolumeMounts {
		request := before.Volumes[m.Volume]
		name := request.SourceOf(0)
		if !m.ForImage() || (replaced && r.volume(name) == nil) {
			continue
		}

		switch by, covered := coveringMount(t, m.Destination); {
		case !covered:
			paths = append(paths, m.Destination)
		case r.startsEmpty(g.Volumes[by]):
			return nil, r.emptyReplacement(g.Volumes[by], name, m.Destination)
		}
	}
	return paths, nil
}

func (r *rule) oldGroup(name string) *state.TaskGroup {
	if r.old == nil {
		return nil
	}
	return r.old.Group(name)
}

// volume returns the volume with a name in the job's namespace, or nil.
func (r *rule) volume(name string) *state.Volume {
	if v := r.snap.Volume(r.snap.VolumeKey(r.bare.Namespace, name, false)); v != nil && !v.Deleted {
		return v
	}
	return nil
}

// startsEmpty reports whether the job's first allocation would create the volume of a request.
func (r *rule) startsEmpty(request state.VolumeRequest) bool {
	creates := request.Create || request.CapacityMB > 0
	return creates && !r.snap.VolumeExists(r.snap.VolumeKey(r.bare.Namespace, request.SourceOf(0), false))
}

func (r *rule) emptyReplacement(request state.VolumeRequest, held, path string) error {
	next := request.SourceOf(0)
	return &Refusal{
		Problem: fmt.Sprintf("job %q: the new volume %q would lack the data of %s, which is in volume %q", r.bare.ID,
			next, path, held),
		Remedy: fmt.Sprintf("mount %q instead; or stop the job, and run `%s FILE`, `%s` and `%s FILE`", held,
			r.command("volume export", held), r.command("volume create", next), r.command("volume import", next)),
	}
}

func (r *rule) command(verb, volume string) string {
	return wording.Command(verb, r.bare.Namespace, volume)
}

// mount adds the volume for a path of a task.
func (r *rule) mount(g *state.TaskGroup, t *state.Task, path string) {
	base := baseName(r.bare, g, t, path)
	request := state.VolumeRequest{
		Name: state.ImageVolumePrefix + base, Type: state.VolumeTypeHost, Source: r.source(g, base),
		AccessMode: "single-node-single-writer", PerAlloc: true, Create: true,
	}

	if name := request.SourceOf(0); r.old == nil && r.volume(name) != nil {
		r.warnf("%s continues with the data that an earlier job %q has left in volume %q", path, r.bare.ID, name)
	}

	if g.Volumes == nil {
		g.Volumes = map[string]state.VolumeRequest{}
	}
	g.Volumes[request.Name] = request
	t.VolumeMounts = append(t.VolumeMounts,
		state.VolumeMount{Volume: request.Name, Destination: path, CopyFromImage: new(true)})
}

// maxGenerations limits the volumes that source looks for.
const maxGenerations = 100

// source returns the Source of the request with a base name. It is that of the newest volume, unless a later allocation
// has run without it, as after a failed first update. The directory of that allocation then needs an empty volume.
func (r *rule) source(g *state.TaskGroup, base string) string {
	sourceOf := func(generation int) string {
		if generation == 1 {
			return base
		}
		return fmt.Sprintf("%s-%d", base, generation)
	}

	for generation := maxGenerations; generation > 0; generation-- {
		v := r.volume(sourceOf(generation) + "[0]")
		if v == nil {
			continue
		}

		last := r.resident(g)
		if last != nil && last.CreateIndex > v.CreateIndex && !mounts(r.snap, last, v.Name) {
			generation++
		}
		return sourceOf(generation)
	}
	return base
}

// allowOneWriter makes the updates of a group stop each allocation before its replacement starts.
func (r *rule) allowOneWriter(g *state.TaskGroup) error {
	if awaitsPromotion(g) {
		return &Refusal{
			Problem: fmt.Sprintf("job %q: a canary of group %q cannot share the data in its image's VOLUME", r.bare.ID,
				g.Name),
			Remedy: "set canary = 0; or mount a tmpfs at the VOLUME, if the service does not need that data",
		}
	}

	before := r.oldGroup(g.Name)
	isNews := before == nil || !before.HasImageVolumes()
	if _, startsFirst := g.Surge(); startsFirst || (g.Update.Canary > 0 && isNews) {
		r.warnf("group %q keeps data in its image's VOLUME, so an update stops the old allocation first", g.Name)
	}
	g.StopFirst()
	return nil
}

// dropped returns a warning for each existing image volume that the next version does not mount.
func (r *rule) dropped(next *state.Job) (warnings []string) {
	if r.old == nil {
		return nil
	}

	mounted := map[string]bool{}
	for _, use := range next.VolumeUses() {
		mounted[use.Name] = true
	}
	for _, g := range r.old.TaskGroups {
		for _, label := range slices.Sorted(maps.Keys(g.Volumes)) {
			request := g.Volumes[label]
			if name := request.SourceOf(0); request.ForImage() && !mounted[name] && r.volume(name) != nil {
				warnings = append(warnings, fmt.Sprintf("job %q no longer mounts volume %q, which has data of an "+
					"image's VOLUME; to get it, run `%s FILE`", next.ID, name, r.command("volume export", name)))
			}
		}
	}
	return warnings
}

func (r *rule) warnf(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}
