package jobgen

import "slices"

// A change modifies a job file. It need not check that the result is valid.
type change struct {
	name        string
	first, edit int // how often it is drawn for the first file, and as an edit
	apply       func(e *editor)
}

func changes() []change {
	return append(changesUnderFaults(), []change{
		{"script-probe", 2, 1, func(e *editor) { e.setProbe("script") }},
		{"grpc-probe", 2, 1, func(e *editor) { e.setProbe("grpc") }},
		{"pre-stop-command", 2, 1, func(e *editor) { t := e.task(); t.PreStop, t.PreStopCommand = true, true }},
		{"task-dirs", 2, 1, func(e *editor) { toggle(&e.task().NoTaskDirs) }},
		{"docker-defaults", 2, 1, func(e *editor) { toggle(&e.task().AsInDocker) }},
		{"compose-port", 2, 1, addComposePort},
		{"tmpfs", 2, 1, func(e *editor) { e.task().Tmpfs = oneOf(e, "exec", "noexec", "") }},
		{"time-limit", 1, 0, setTimeLimit},
		{"fail-on-timeout", 0, 8, func(e *editor) { toggle(&e.group.FailOnTimeout) }},
		{"immediate-access", 5, 1, func(e *editor) { toggle(&e.group.ImmediateAccess) }},
		{"pod", 3, 1, (*editor).makePod},
		{"on-failure", 3, 1, func(e *editor) { toggle(&e.group.OnFailure); e.group.AutoRevert = true }},
		{"before", 6, 1, func(e *editor) { toggle(&e.job.Before) }},
		{"newer-images", 2, 1, func(e *editor) { e.job.NewerImages = oneOf(e, "auto", "ignore", "") }},
		{"multiregion", 2, 1, func(e *editor) { toggle(&e.job.Multiregion) }},
		{"image-volume", 4, 0, func(e *editor) { e.task().ImageVolume = true }},
		{"add-unsized-volume", 2, 1, addUnsizedVolume},
		{"literal-address", 2, 1, publishAtAddress},
		{"routed-dynamic-port", 3, 1, routeDynamicPort},
	}...)
}

// changesUnderFaults returns the changes that GenerateForFaults draws from.
func changesUnderFaults() []change {
	return []change{
		{"type", 3, 0, setType},
		{"add-group", 3, 2, func(e *editor) { e.job.addGroup() }},
		{"remove-group", 0, 4, func(e *editor) { remove(e, &e.job.Groups) }},
		{"rename-group", 0, 3, renameGroup},
		{"count", 8, 2, func(e *editor) { e.group.Count = oneOf(e, 2, 3, 2, 3, 1, 0) }},
		{"update", 5, 1, func(e *editor) { e.group.Update = Update(e.choose(int(NoUpdateBlock) + 1)) }},
		{"recreate", 2, 0, func(e *editor) { e.group.Update = Recreate }},
		{"canary", 2, 0, func(e *editor) { e.group.Update = Canary }},
		{"auto-revert", 2, 0, func(e *editor) { e.group.AutoRevert = true }},
		{"add-scaling", 3, 1, addScaling},
		{"remove-scaling", 0, 3, func(e *editor) { e.group.Scaling = NoScaling }},

		{"add-task", 3, 1, addTask},
		{"remove-task", 0, 4, func(e *editor) { remove(e, &e.group.Tasks) }},
		{"rename-task", 0, 1, func(e *editor) { e.task().Name = e.job.newName("t") }},
		{"driver", 3, 1, func(e *editor) { e.task().Driver = oneOf(e, "exec", "raw_exec", "docker") }},
		{"release", 0, 4, func(e *editor) { e.task().Release = e.job.newID() }},
		{"add-template", 4, 1, addTemplate},
		{"remove-template", 0, 3, func(e *editor) { remove(e, &e.task().Templates) }},
		{"add-volume", 3, 1, func(e *editor) { e.group.Volumes = append(e.group.Volumes, e.job.newName("v")) }},
		{"add-pool-volumes", 1, 1, addPoolVolumes},
		{"snapshots", 2, 1, setSnapshots},
		{"max-loss", 1, 1, setMaxLoss},
		{"volume-backup", 1, 1, setVolumeBackup},
		{"remove-volume", 0, 3, func(e *editor) { remove(e, &e.group.Volumes) }},

		{"mode", 4, 2, func(e *editor) { e.group.Mode = oneOf(e, "bridge", "host", "none", "", "bridge", "host") }},
		{"allow-from", 1, 1, setAllowFrom},
		{"add-port", 2, 1, func(e *editor) { publish(e, e.job.addPort(e.group)) }},
		{"publish-port", 4, 2, func(e *editor) { publish(e, e.port()) }},
		{"remove-port", 1, 1, func(e *editor) { remove(e, &e.group.Ports) }},
		{"rename-port", 0, 1, renamePort},

		{"add-service", 4, 2, addService},
		{"add-same-name", 4, 2, addSameName},
		{"remove-service", 0, 2, func(e *editor) { remove(e, &e.group.Services) }},
		{"rename-service", 0, 2, func(e *editor) { e.service().Name = e.job.newName("s") }},
		{"service-port", 0, 2, func(e *editor) { e.service().Port = e.port().Label }},
		{"locality", 1, 1, func(e *editor) { e.service().Locality = oneOf(e, "none", "site") }},
		{"failover", 1, 1, func(e *editor) { s := e.service(); s.Failover = !s.Failover }},
		{"export", 1, 1, func(e *editor) { s := e.service(); s.Export = !s.Export }},
		{"add-check", 6, 2, addCheck},
		{"change-check", 0, 5, changeCheck},
		{"remove-check", 0, 3, func(e *editor) { remove(e, &some(e, e.group.Services).Checks) }},
		{"add-route", 8, 2, addRoute},
		{"remove-route", 0, 3, func(e *editor) { remove(e, &some(e, e.group.Services).Routes) }},
		{"rename-route", 0, 2, func(e *editor) { some(e, e.group.Routes()).ID = e.job.newID() }},
		{"add-upstream", 3, 1, addUpstream},
		{"remove-upstream", 0, 3, func(e *editor) { remove(e, &some(e, e.group.Services).Upstreams) }},

		{"add-probe", 6, 2, func(e *editor) { e.setProbe("http", "http", "tcp") }},
		{"remove-probes", 0, 4, func(e *editor) { e.task().Probes = nil }},
		{"pre-stop", 2, 1, func(e *editor) { toggle(&e.task().PreStop) }},
		{"init-tasks", 2, 1, func(e *editor) { e.group.Inits = oneOf(e, 2, 3, 0) }},
		{"secret", 3, 1, func(e *editor) { e.task().Secret = oneOf(e, AllFiles, RenamedFile, AllEnv, MissingSecret) }},
		{"remove-secret", 0, 4, func(e *editor) { e.task().Secret = NoSecret }},
		{"expand-env", 1, 1, func(e *editor) { toggle(&e.task().Literal) }},
		{"memory-limit", 1, 1, func(e *editor) { toggle(&e.task().Unlimited) }},
		{"volume-group", 1, 1, func(e *editor) { e.toggleOnVolumes(&e.group.GroupOwned) }},
		{"volume-create", 1, 1, func(e *editor) { e.toggleOnVolumes(&e.group.Creates) }},
		{"copy-from", 1, 1, func(e *editor) { e.toggleOnVolumes(&e.task().CopiesFile) }},
		{"sub-path", 1, 1, func(e *editor) { e.toggleOnVolumes(&e.task().SubPath) }},
		{"headless", 2, 1, toggleHeadless},
		{"publish-not-ready", 2, 1, togglePublishNotReady},
		{"subdomain", 2, 1, setSubdomain},
		{"docker-dns", 1, 1, func(e *editor) { e.toggleOnBridge(&e.group.DockerDNS) }},
		{"port-protocol", 1, 1, func(e *editor) { e.toggleOnBridge(&e.group.OnlyTCP) }},
	}
}

// editor holds the job that a change modifies, and the change's choices.
type editor struct {
	job     *Job
	group   *Group // the first choice
	choices string // those that are left
}

func newEditor(j *Job, choices string) *editor {
	e := &editor{job: j.clone(), choices: choices}
	e.group = some(e, e.job.Groups)
	return e
}

// choose returns a number below n, which is at most choiceBase.
func (e *editor) choose(n int) int {
	if e.choices == "" {
		return 0
	}
	digit := int(e.choices[0] - '0')
	e.choices = e.choices[1:]
	return digit % n
}

func oneOf[T any](e *editor, values ...T) T { return values[e.choose(len(values))] }

// some chooses a block. If there is none, it returns one that is not part of the job.
func some[T any](e *editor, blocks []*T) *T {
	if len(blocks) == 0 {
		return oneOf(e, new(T))
	}
	return oneOf(e, blocks...)
}

func remove[T any](e *editor, blocks *[]T) {
	if len(*blocks) > 0 {
		i := e.choose(len(*blocks))
		*blocks = slices.Delete(*blocks, i, i+1)
	}
}

func (e *editor) task() *Task { return some(e, e.group.Tasks) }

// port chooses a port of the group, which gets one if it has none.
func (e *editor) port() *Port {
	if len(e.group.Ports) == 0 {
		e.job.addPort(e.group)
	}
	return some(e, e.group.Ports)
}

func (e *editor) service() *Service { return e.serviceOf(e.group) }

// serviceOf chooses a service of a group, which gets one if it has none.
func (e *editor) serviceOf(g *Group) *Service {
	if len(g.Services) == 0 {
		if len(g.Ports) == 0 {
			e.job.addPort(g)
		}
		g.Services = []*Service{{Name: e.job.newName("s"), Port: g.Ports[0].Label}}
	}
	return some(e, g.Services)
}

func setType(e *editor) {
	e.job.Type = oneOf(e, "system", "batch", "sysbatch", "system", "batch", "system")
	e.job.Exits = e.job.Batch() && oneOf(e, true, false)
}

func renameGroup(e *editor) { e.group.Name = e.job.newName("g") }

func addScaling(e *editor) {
	e.group.Scaling = oneOf(e, ToZero, ByMemory, BoundsOnly, ToZero, ByMemory, ToZero)
	if e.group.Scaling == ToZero && len(e.group.Routes()) == 0 {
		addRoute(e)
	}
}

func addTask(e *editor) {
	e.group.Tasks = append(e.group.Tasks, &Task{Name: e.job.newName("t"), Driver: oneOf(e, "docker", "docker", "exec"),
		Sidecar: oneOf(e, "", "", "prestart", "poststart")})
	if len(e.group.Ports) < maxBlocks && oneOf(e, false, true) {
		e.job.addPort(e.group)
	}
}

func addTemplate(e *editor) {
	task, t := e.task(), &Template{File: e.job.newName("f")}
	switch e.choose(3) {
	case 1:
		t.Variable = true
	case 2:
		t.Service = e.serviceOf(some(e, e.job.Groups)).Name
	}
	task.Templates = append(task.Templates, t)
}

func setAllowFrom(e *editor) {
	e.group.Mode = "bridge"
	e.group.AllowFrom = oneOf(e, AllowIngress, AllowOther, AllowNone, "")
}

// publish chooses whether and how a port is published.
func publish(e *editor, p *Port) {
	*p = Port{Label: p.Label, Task: p.Task, Published: e.choose(6) != 5}
	if !p.Published || oneOf(e, true, true, false) {
		p.Number = e.group.freeNumber()
	}
	if p.Published && oneOf(e, false, false, true) {
		p.Static = e.job.newID()
	}
	p.NodeOnly = p.Published && e.choose(6) == 5
}

func publishAtAddress(e *editor) {
	p := e.port()
	publish(e, p)
	p.NodeOnly, p.Literal = p.Published, p.Published
}

func routeDynamicPort(e *editor) {
	addRoute(e)
	for _, p := range e.group.Ports {
		if e.group.IsRouted(p) {
			p.Published, p.Static, p.NodeOnly = true, 0, false
		}
	}
}

// addComposePort publishes a port as a Compose service does, which keeps the group on its nodes.
func addComposePort(e *editor) {
	e.task().AsInDocker = true
	p := e.port()
	p.Published, p.Static = true, e.job.newID()
}

func renamePort(e *editor) {
	p, label := e.port(), e.job.newName("p")
	for _, s := range e.group.Services {
		if s.Port == p.Label {
			s.Port = label
		}
	}
	p.Label = label
}

func addService(e *editor) {
	s := &Service{Name: e.job.newName("s")}
	if e.choose(6) != 5 && e.group.Mode != "none" {
		s.Port = e.port().Label
		s.InTask = oneOf(e, false, false, true)
	}
	e.group.Services = append(e.group.Services, s)
}

// addSameName adds a service with the name of another one, which may be in another group, on a different port.
func addSameName(e *editor) {
	first := e.serviceOf(some(e, e.job.Groups))
	p := find(e.group.Ports, func(p *Port) bool { return p.Label != first.Port })
	if p == nil {
		p = e.job.addPort(e.group)
	}
	e.group.Services = append(e.group.Services, &Service{Name: first.Name, Port: p.Label})
}

func addCheck(e *editor) {
	s := e.service()
	kind := oneOf(e, "http", "http", "tcp")
	if slices.Contains(s.Checks, "http") {
		kind = "tcp"
	}
	s.Checks = slices.Compact(append(s.Checks, kind))
}

func changeCheck(e *editor) {
	if s := some(e, e.group.Services); slices.Contains(s.Checks, "http") {
		s.CheckID = e.job.newID()
	}
}

func addRoute(e *editor) {
	s := e.service()
	r := oneOf(e, Route{}, Route{}, Route{Options: true}, Route{Path: "/api"}, Route{Tag: true}, Route{TCP: true})
	if slices.ContainsFunc(s.Routes, func(r *Route) bool { return !r.Tag }) { // a service has one ingress block
		r.Tag, r.TCP = true, false
	}
	r.ID = e.job.newID()
	s.Routes = append(s.Routes, &r)
}

func addUpstream(e *editor) {
	const firstLocalPort = 9000
	server := some(e, e.job.Groups)
	from, to := e.service(), e.serviceOf(server)
	e.group.Mode, server.Mode = "bridge", "bridge"
	from.Connect, to.Connect = true, true
	from.Upstreams = append(from.Upstreams, &Upstream{Service: to.Name, Port: firstLocalPort + e.job.newID()})

	if p := server.Port(to.Port); p != nil {
		p.Loopback = oneOf(e, false, true)
	}
}

func addPoolVolumes(e *editor) {
	e.group.Volumes = append(e.group.Volumes, e.job.newName(poolPrefix), e.job.newName(poolPrefix))
}

func addUnsizedVolume(e *editor) {
	e.group.Volumes = append(e.group.Volumes, e.job.newName(unsizedPrefix))
}

func setMaxLoss(e *editor) {
	if !slices.ContainsFunc(e.group.Volumes, InPool) {
		addPoolVolumes(e)
	}
	e.group.MaxLoss = oneOf(e, "30s", "1h", "0s", "")
}

func setVolumeBackup(e *editor) {
	if !slices.ContainsFunc(e.group.Volumes, InPool) {
		addPoolVolumes(e)
	}
	e.group.Backup = oneOf(e, "false", "true", "")
}
