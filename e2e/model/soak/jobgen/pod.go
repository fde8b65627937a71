package jobgen

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"time"
)

// This file has the settings that correspond to those of a Kubernetes pod.

// Keys of Task.Probes.
const (
	Readiness = "readiness"
	Liveness  = "liveness"
	Startup   = "startup"
)

// PreStopSleep is how long a task with Task.PreStop keeps running once it is to stop.
const PreStopSleep = 4 * time.Second

// TmpfsPath is the target of Task.Tmpfs.
const TmpfsPath = "/scratch"

// Secret is a kind of secret block.
type Secret int

// Kinds of secret blocks.
const (
	NoSecret      Secret = iota
	AllFiles             // each item of VariablePath is a file in secrets/items
	RenamedFile          // only the item "value" is, as "renamed" with mode 0640
	AllEnv               // each item is an environment variable with the prefix ITEM_
	MissingSecret        // like AllFiles and AllEnv, for an optional variable that does not exist
)

// InitTasks returns the names of a group's init tasks in the order in which they must run, which is neither
// alphabetical nor that of the file.
func (g *Group) InitTasks() []string { return []string{"init-c", "init-a", "init-b"}[:g.Inits] }

// ProbedPort returns the port of a task's probes, or nil if it has none.
func (g *Group) ProbedPort(t *Task) *Port {
	return find(g.Ports, func(p *Port) bool { return g.Tasks[p.Task] == t && !p.Loopback })
}

// ProbesHealth reports whether a task has a probe of a kind that fails while the workload is not healthy.
func (t *Task) ProbesHealth(kind string) bool { return t.Probes[kind] != "" && t.Probes[kind] != "tcp" }

// Provider returns a task whose address a service block publishes.
func (g *Group) Provider(s *Service) *Task {
	if p := g.Port(s.Port); p != nil {
		return g.Tasks[p.Task]
	}
	return cmp.Or(find(g.Tasks, func(t *Task) bool { return g.Network(t) == "bridge" }), g.Tasks[0])
}

// Headless reports whether a service of the job is headless.
func (j *Job) Headless(name string) bool {
	return slices.ContainsFunc(j.blocksOf(name), func(s *Service) bool { return s.Headless })
}

func (j *Job) blocksOf(service string) (all []*Service) {
	for _, g := range j.Groups {
		all = append(all, g.Services...)
	}
	return slices.DeleteFunc(all, func(s *Service) bool { return s.Name != service })
}

func (e *editor) setProbe(types ...string) {
	t := e.task()
	if t.Probes == nil {
		t.Probes = map[string]string{}
	}

	kind := oneOf(e, Readiness, Liveness, Startup, Readiness)
	t.Probes[kind] = oneOf(e, types...)
}

func setTimeLimit(e *editor) {
	e.job.Type, e.job.Exits = oneOf(e, "batch", "sysbatch", "batch"), false
	e.group.FailOnTimeout = true
}

func toggleHeadless(e *editor) {
	for _, s := range e.job.blocksOf(e.service().Name) {
		s.Headless = !s.Headless
	}
}

func togglePublishNotReady(e *editor) {
	for _, s := range e.job.blocksOf(e.service().Name) {
		s.PublishNotReady = !s.PublishNotReady
	}
	if t := e.task(); t.Probes == nil {
		t.Probes = map[string]string{Readiness: "http"}
	}
}

func setSubdomain(e *editor) {
	e.group.Mode, e.group.Subdomain = "bridge", e.service().Name
	for _, s := range e.job.blocksOf(e.group.Subdomain) {
		s.Headless = true
	}
}

// toggleOnVolumes toggles a setting of the group's volumes. The group gets one if it has none.
func (e *editor) toggleOnVolumes(setting *bool) {
	if len(e.group.Volumes) == 0 {
		e.group.Volumes = []string{e.job.newName(oneOf(e, "v", poolPrefix))}
	}
	toggle(setting)
}

// toggleOnBridge toggles a setting that requires the network mode bridge.
func (e *editor) toggleOnBridge(setting *bool) {
	e.group.Mode = "bridge"
	toggle(setting)
}

func toggle(setting *bool) { *setting = !*setting }

// adjustPod removes the settings that no longer apply.
func (g *Group) adjustPod(j *Job) {
	if g.Mode != "bridge" {
		g.Subdomain, g.DockerDNS, g.OnlyTCP = "", false, false
	}
	g.OnlyTCP = g.OnlyTCP && slices.ContainsFunc(g.Ports, func(p *Port) bool { return p.Published })
	g.adjustVolumes(j)
	g.OnFailure = g.OnFailure && g.AutoRevert && !j.Batch() // only a revert ends a broken version
	g.FailOnTimeout = g.FailOnTimeout && j.Batch()
	g.ImmediateAccess = g.ImmediateAccess && !j.Batch() && g.Update != NoUpdateBlock

	for _, t := range g.Tasks {
		t.Unlimited = t.Unlimited && t.Driver == "docker"
		if j.Exits || g.Mode == "none" || g.ProbedPort(t) == nil {
			t.Probes = nil
		}
		t.PreStopCommand = t.PreStopCommand && t.PreStop
		g.adjustMounts(t)
	}
}

func (g *Group) adjustMounts(t *Task) {
	readsTaskDirs := g.Inits > 0 || len(t.Templates) > 0 || t.Secret == AllFiles || t.Secret == RenamedFile
	t.NoTaskDirs = t.NoTaskDirs && !readsTaskDirs
	if t.Driver != "docker" {
		t.NoTaskDirs, t.AsInDocker, t.Tmpfs = false, false, ""
	}
}

// validHeadless reports whether the blocks of each service agree, and nothing needs the IP of a headless one.
func (g *Group) validHeadless(j *Job) bool {
	for _, s := range g.Services {
		first := j.blocksOf(s.Name)[0]
		if s.Headless != first.Headless || s.PublishNotReady != first.PublishNotReady {
			return false
		}

		cannotBeHeadless := s.Connect || s.Failover || s.Export || g.Mode == "none"
		if s.Headless && cannotBeHeadless {
			return false
		}
	}
	return !slices.ContainsFunc(g.Upstreams(), func(u *Upstream) bool { return j.Headless(u.Service) })
}

func (f *file) initTasks(g *Group) {
	names := g.InitTasks()
	for i, name := range slices.Backward(names) {
		t := &Task{Driver: g.Tasks[0].Driver}
		f.line("task %q {\ndriver = %q", name, t.Driver)
		f.config(g, t)
		f.line("env { ROLE = \"init\" }\nresources {\ncpu = 10\nmemory = 64\n}")

		f.line("lifecycle {\nhook = \"prestart\"")
		if i > 0 {
			f.line("after = %q", names[i-1])
		}
		f.line("}\n}")
	}
}

func (f *file) probes(g *Group, t *Task) {
	for _, kind := range slices.Sorted(maps.Keys(t.Probes)) {
		f.line("probe %q {\ntype = %q", kind, t.Probes[kind])
		switch {
		case t.Probes[kind] != "script":
			f.port(g.ProbedPort(t))
		case !f.Simulated:
			f.command(t, "probe", g.ProbedPort(t).listenAddr())
		case t.Broken != "":
			f.command(t, "exit", "1")
		default:
			f.command(t, "exit", "0")
		}

		f.lineIf(t.Probes[kind] == "grpc", "grpc_service = %q", t.Name)
		f.lineIf(t.Probes[kind] == "http", `path = "/health"`)
		f.lineIf(g.OnFailure, "start_period = \"2s\"\nstart_interval = \"1s\"")
		f.lineIf(kind == Startup, "failure_threshold = 100")
		f.line("interval = \"3s\"\ntimeout = \"10s\"\n}")
	}
}

func (f *file) preStop(t *Task) {
	if !t.PreStopCommand {
		f.lineIf(t.PreStop, "pre_stop { sleep = %q }", PreStopSleep)
		return
	}

	f.line("pre_stop {")
	f.command(t, "sleep", PreStopSleep.String())
	f.line("}")
}

// command writes a command of the fake driver, or the workload's option of that name.
func (f *file) command(t *Task, name, arg string) {
	if f.Simulated {
		f.line("command = %q\nargs = [%q]", name, arg)
		return
	}

	program := f.Command
	if t.Driver == "docker" {
		program = path.Base(program)
	}
	f.line("command = %q\nargs = [%q, %q]", program, "--"+name, arg)
}

func (f *file) secret(s Secret) {
	if s == NoSecret {
		return
	}

	f.line(`secret "items" {`)
	f.lineIf(s != MissingSecret, "path = %q", VariablePath)
	f.lineIf(s == MissingSecret, "path = \"app/missing\"\noptional = true")
	f.lineIf(s != AllEnv, `directory = "secrets/items"`)
	f.lineIf(s == RenamedFile, "files = { renamed = \"value\" }\nperms = \"0640\"")
	f.lineIf(s == AllEnv || s == MissingSecret, "env_all = true\nenv_prefix = \"ITEM_\"")
	f.line("}")
}

// adjustVolumes is the part of adjustPod for volumes.
func (g *Group) adjustVolumes(j *Job) {
	g.Creates = g.Creates && len(g.Volumes) > 0 && j.Type == "service"
	g.GroupOwned = g.GroupOwned && len(g.Volumes) > 0
	for _, t := range g.Tasks {
		t.CopiesFile = t.CopiesFile && len(g.Volumes) > 0 && t.Driver == "docker"
		t.SubPath = t.SubPath && len(g.Volumes) > 0 && t.Driver == "docker"
	}
}
