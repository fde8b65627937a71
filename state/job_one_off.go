package state

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// Kinds of a OneOff.
const (
	OneOffBefore = "before" // runs a BeforeDeploy command
	OneOffExec   = "exec"   // a user runs commands in it
)

// OneOff marks a batch job that runs one task of its parent once. It has the parent's identity, receives no traffic,
// and its allocation is never replaced. From level 6 on.
type OneOff struct {
	Kind    string
	Task    string
	Version uint64 // of the parent
	// Services are those of the parent's group. Network policies that list one of them admit the allocation.
	Services []string `json:",omitempty"`
	// ReadOnly names the volumes that it cannot write to, because the parent must be their only writer.
	ReadOnly []string `json:",omitempty"`
}

// oneOffService is the name of the service that holds the upstreams of a one-off job.
const oneOffService = "drover-one-off"

// OneOffTask returns the main task of a one-off job.
func (j *Job) OneOffTask() *Task { return j.TaskGroups[0].Task(j.OneOff.Task) }

// VisibleID returns the job ID that tasks see, which is that of the parent in a one-off job.
func (j *Job) VisibleID() string {
	if j.OneOff != nil {
		return j.ParentID
	}
	return j.ID
}

// OneOffs yields the one-off jobs of a job.
func (s *Snapshot) OneOffs(namespace, id string) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		for _, kind := range []string{OneOffBefore, OneOffExec} {
			for j := range s.JobsByPrefix(namespace, id+"/"+kind+"-") {
				if j.OneOff != nil && j.ParentID == id && !yield(j) {
					return
				}
			}
		}
	}
}

// oneOffOf derives a one-off job from a task of a job version, which must exist. id has the form PARENT/KIND-SUFFIX.
// The caller may set fields of the job, its group and its tasks.
func (s *Snapshot) oneOffOf(version *Job, group, task, id, kind string) *Job {
	from := version.ScaledGroup(version.Group(group))
	if s.meta.Level >= feature.KeptImageVolumes && from.HasImageVolumes() { // a new container gets its own VOLUME
		from = new(from.WithoutImageVolumes())
	}

	g := TaskGroup{
		Name: group, Count: 1, Constraints: from.Constraints, Affinities: from.Affinities, Meta: from.Meta,
		Networks: withoutStaticPorts(from.Networks), RestartPolicy: withoutRestarts(from.RestartPolicy),
		EphemeralDisk: EphemeralDisk{SizeMB: from.EphemeralDisk.SizeMB}, Tasks: oneOffTasks(from, task), Pod: from.Pod,
	}
	if upstreams := from.Upstreams(); len(upstreams) > 0 {
		sidecar := &SidecarService{Proxy: &SidecarProxy{Upstreams: upstreams}}
		g.Services = []Service{{Name: oneOffService, Connect: &Connect{SidecarService: sidecar}}}
	}

	mark := &OneOff{Kind: kind, Task: task, Version: version.Version}
	for _, def := range from.AllServices() {
		mark.Services = append(mark.Services, def.Name)
	}
	g.Volumes, mark.ReadOnly = s.oneOffVolumes(version, from)

	return &Job{
		Namespace: version.Namespace, ID: id, Name: version.Name, ParentID: version.ID, OneOff: mark,
		Type: JobTypeBatch, Region: version.Region, Datacenters: version.Datacenters, NodePool: version.NodePool,
		Priority: version.Priority, Constraints: version.Constraints, Affinities: version.Affinities,
		Meta: version.Meta, TaskGroups: []TaskGroup{g},
	}
}

// oneOffTasks returns a task as the only main task, with the prestart tasks that precede it.
func oneOffTasks(g *TaskGroup, main string) (tasks []Task) {
	target := g.Task(main)
	for i, t := range g.Tasks {
		switch {
		case t.Name == main:
			t.Lifecycle, t.Probes, t.PreStop = nil, nil, nil
		case t.Hook() != HookPrestart:
			continue
		case target.Hook() == HookPrestart && !slices.Contains(g.TasksBefore(target), &g.Tasks[i]):
			continue
		}

		t.RestartPolicy, t.Leader, t.ShutdownDelay = withoutRestarts(t.RestartPolicy), false, 0
		t.Services, t.ScalingPolicies, t.CSIPlugin = nil, nil, nil
		t.BeforeDeploy, t.DispatchPayload = nil, nil

		t.Templates = slices.Clone(t.Templates)
		for k := range t.Templates { // a changed secret must not restart the command
			t.Templates[k].ChangeMode = ChangeNoop
		}
		t.Identities = slices.Clone(t.Identities)
		for k := range t.Identities {
			t.Identities[k].ChangeMode = ChangeNoop
		}
		tasks = append(tasks, t)
	}
	return tasks
}

func withoutRestarts(p RestartPolicy) RestartPolicy {
	return RestartPolicy{Interval: p.Interval, Delay: p.Delay, Mode: RestartModeFail}
}

// withoutStaticPorts makes all ports dynamic, so that their labels stay valid.
func withoutStaticPorts(networks []Network) (out []Network) {
	for _, n := range networks {
		n.DynamicPorts = slices.Clone(n.DynamicPorts)
		for _, p := range n.ReservedPorts {
			if n.Mode == NetworkBridge {
				p.To = cmp.Or(max(p.To, 0), p.Value)
			}
			p.Value = 0
			n.DynamicPorts = append(n.DynamicPorts, p)
		}
		n.ReservedPorts = nil
		out = append(out, n)
	}
	return out
}

// oneOffVolumes returns the volumes of a group for a one-off job, and the sources of those that it has made read-only.
func (s *Snapshot) oneOffVolumes(j *Job, g *TaskGroup) (volumes map[string]VolumeRequest, readOnly []string) {
	volumes = maps.Clone(g.Volumes)
	for _, name := range sortedKeys(volumes) {
		r := volumes[name]
		key := s.VolumeKey(j.Namespace, r.SourceOf(0), false)
		v := cmp.Or(s.Volume(key), &Volume{})
		alone := s.writesAlone(v, &r, JobKey{j.Namespace, j.ID}, g.Name) ||
			v.Remote() && VolumeClaim{Writes: true, Mode: r.RemoteAccessMode(v)}.OneWriter()

		var writers []VolumeWriter
		for a := range s.AllocsByJob(j.Namespace, j.ID) {
			if !a.TerminalDesired() || s.mayRun(a) {
				writers = s.appendWriter(writers, a, key)
			}
		}

		if g.Writes(name) && slices.ContainsFunc(writers, func(w VolumeWriter) bool { return alone || w.Exclusive }) {
			r.ReadOnly = true
			volumes[name], readOnly = r, append(readOnly, r.SourceOf(0))
		}
	}
	return volumes, readOnly
}

// setCommand replaces the program of a task, including the entrypoint of its image.
func (t *Task) setCommand(argv ...string) {
	config := map[string]any{}
	maps.Copy(config, t.Config)
	t.Config = config

	args := []any{}
	for _, arg := range argv[1:] {
		args = append(args, arg)
	}
	config["command"], config["args"] = argv[0], args
	if DriverOf(t) == "containerd" {
		config["entrypoint"] = []any{""}
	}
}

// startOneOff stores the result of oneOffOf. No job may have its ID.
func (t *tx) startOneOff(run *Job) RegisterJobResult {
	j := t.newVersion(nil, run)
	j.OneOff = run.OneOff
	t.putJob(&j)
	versionRows(t.next).put(t, &j)
	t.registerServices(&j)
	return registerResult(&j, true)
}

// stopOneOffs stops the one-off jobs that a change of their parent has made obsolete.
func (t *tx) stopOneOffs(parent *Job) {
	for _, old := range slices.Collect(t.next.OneOffs(parent.Namespace, parent.ID)) {
		if parent.Purge && !old.Purge || !old.Stop && t.next.isObsoleteBefore(parent, old) {
			run := *old
			run.Stop, run.Purge = true, parent.Purge
			run.Blocked, run.JobModifyIndex = nil, t.index
			t.putJob(&run)
		}
	}
}

// checkNotOneOff refuses to change or repeat a one-off job.
func (s *Snapshot) checkNotOneOff(j *Job) error {
	if old := s.Job(j.Namespace, j.ID); old != nil && old.OneOff != nil {
		return fmt.Errorf("job %q runs only once; change or run job %q instead: %w", j.ID, old.ParentID, ErrConflict)
	}
	return nil
}

// oneOffClients returns the allocations of a job's one-off jobs that count as clients from a service.
func (s *Snapshot) oneOffClients(k ServiceKey, job string) (all []*Alloc) {
	for run := range s.OneOffs(k.Namespace, job) {
		for a := range s.AllocsByJob(run.Namespace, run.ID) {
			if !s.isGone(a) && slices.Contains(run.OneOff.Services, k.Name) {
				all = append(all, a)
			}
		}
	}
	return all
}
