package jobfile

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/jobspecs/projectnames"
	"github.com/drover-io/drover/state"
)

// keepScaling copies the counts and resources of the current job to its file, and to the job that the file declares.
func (e *editor) keepScaling(declared *state.Job) {
	for _, current := range e.job.TaskGroups {
		g := declared.Group(current.Name)
		if g == nil {
			continue
		}
		if g.Count != current.Count {
			g.Count = current.Count
			e.jobBlock.existing("group", g.Name).set("count", g.Count)
		}

		for _, now := range current.Tasks {
			keep := func(name string, amount *int, to int) {
				if *amount != to && to != 0 {
					*amount = to
					e.jobBlock.existing("group", g.Name).existing("task", now.Name).ensure("resources").set(name, to)
				}
			}
			if t := g.Task(now.Name); t != nil {
				keep("cpu", &t.Resources.CPU, now.Resources.CPU)
				keep("memory", &t.Resources.MemoryMB, now.Resources.MemoryMB)
				keep("memory_max", &t.Resources.MemoryMaxMB, now.Resources.MemoryMaxMB)
			}
		}
	}
}

// keepResolved gives a parsed job what the current one received when it was registered: the namespace, the names of
// a project's services, the default network modes, the denial of host volumes, the compressed form of files and the
// digests of images. Resolving those again could replace tasks that the user did not change.
func keepResolved(parsed, current *state.Job) {
	origin.KeepCompressed(parsed, current)
	*parsed = *projectnames.Keep(parsed, current)
	parsed.Namespace = current.Namespace
	if state.PoolOf(parsed.NodePool) == state.NodePoolDefault {
		parsed.NodePool = current.NodePool // the namespace's default
	}

	for _, now := range current.TaskGroups {
		g := parsed.Group(now.Name)
		if g == nil {
			continue
		}

		if len(now.Networks) > 0 {
			if len(g.Networks) == 0 {
				g.Networks = make([]state.Network, 1)
			}
			g.Networks[0].Mode = cmp.Or(g.Networks[0].Mode, now.Networks[0].Mode)
		}
		for label, r := range g.Volumes {
			if stored := now.Volumes[label]; stored.Source == r.Source && stored.Create == r.Create {
				r.NoHostVolume = stored.NoHostVolume
				g.Volumes[label] = r
			}
		}
		for i := range now.Tasks {
			if t := g.Task(now.Tasks[i].Name); t != nil && t.Config != nil {
				keepResolvedConfig(t, &now.Tasks[i])
			}
		}
	}
}

func keepResolvedConfig(parsed, current *state.Task) {
	if current.Config["network_mode"] == state.NetworkBridge && parsed.Config["network_mode"] == nil {
		parsed.Config["network_mode"] = state.NetworkBridge
		if ports := current.Config["ports"]; ports != nil { // the default mode adds to them
			parsed.Config["ports"] = ports
		}
	}

	written, ok := parsed.TaskImage()
	written = strings.TrimPrefix(strings.TrimPrefix(written, "https://"), "docker://")
	pinned, _ := current.TaskImage()
	tag, _, _ := strings.Cut(pinned, "@")
	if ok && (tag == written || tag == written+":latest") {
		parsed.Config["image"] = pinned
	}
}

// editJob applies the settings to a copy of a job whose file cannot be edited.
func (e *editor) editJob(reason uneditable, hasSource bool) (*state.Job, error) {
	changesSecrets := len(e.Secrets)+len(e.RemoveSecrets) > 0
	if e.changesService() || e.changesVolume() || e.changesProcess() || e.changesUpdate() || changesSecrets {
		return nil, e.refuse("%s, so only its image, count, resources and environment can be set", reason)
	}

	if hasSource {
		e.warnf("the new version of job %q has no stored job file, because %s", e.job.ID, reason)
	}

	job := *e.job
	job.TaskGroups = slices.Clone(job.TaskGroups)
	g := job.Group(e.group.Name)
	g.Count = e.count()
	g.Update.FailFast = e.failFast(false)
	g.Tasks = slices.Clone(g.Tasks)

	t := g.Task(e.task.Name)
	t.Env, t.Config = e.env(), maps.Clone(t.Config)
	t.Resources.MemoryMB = cmp.Or(e.MemoryMB, t.Resources.MemoryMB)
	if e.CPU != 0 {
		t.Resources.CPU, t.Resources.MilliCores = e.CPU, 0
	}
	if e.Image != "" {
		t.Config["image"] = e.Image
	}
	return &job, nil
}

// count returns the group's count after the change.
func (e *editor) count() int { return *cmp.Or(e.Count, &e.group.Count) }
