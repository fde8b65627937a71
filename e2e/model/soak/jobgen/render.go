package jobgen

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
)

// PortsPerSite is the number of ports, from Site.FirstPort on, that a job may use on the nodes.
const PortsPerSite = 100

// Site holds what a job file needs to run in a cluster beside other generated jobs.
type Site struct {
	Namespace      string
	FirstPort      int
	VolumeGroup    int
	Image, Command string // of the workload
	Simulated      bool   // the fake driver runs the tasks
}

// Host returns the host name of an HTTP route.
func (s Site) Host(r *Route) string { return fmt.Sprintf("r%d.%s.test", r.ID, s.Namespace) }

// Describe returns the job files and commands of a scenario.
func (s Scenario) Describe(site Site) string {
	var b strings.Builder
	for i, step := range s.Steps() {
		fmt.Fprintf(&b, "# Step %d (%s): drover %s", i+1, step.Edit, step.Action)
		if step.Action == Scale {
			g := step.Want.Group(step.Group)
			fmt.Fprintf(&b, " %s %s %d", step.Want.Name, g.Name, g.Replicas)
		}
		b.WriteString("\n")
		if step.File != nil {
			b.Write(step.File.HCL(site))
		}
	}
	return b.String()
}

// HCL returns the job file.
func (j *Job) HCL(site Site) []byte { return hclwrite.Format([]byte(j.text(site))) }

// file is a job file that is being written, without indentation.
type file struct {
	strings.Builder
	Site
	job *Job
}

func (f *file) line(format string, args ...any) { fmt.Fprintf(f, format+"\n", args...) }

func (f *file) lineIf(condition bool, format string, args ...any) {
	if condition {
		f.line(format, args...)
	}
}

func (j *Job) text(site Site) string {
	f := &file{Site: site, job: j}
	f.line("job %q {\nnamespace = %q", j.Name, site.Namespace)
	f.lineIf(j.Type != "service", "type = %q", j.Type)
	f.lineIf(j.Multiregion, "multiregion {\nregion \"global\" { count = %d }\n}", j.lowestCount())
	for _, g := range j.Groups {
		f.group(g)
	}
	f.line("}")
	return f.String()
}

func (j *Job) lowestCount() int {
	return slices.MinFunc(j.Groups, func(a, b *Group) int { return a.Count - b.Count }).Count
}

func (f *file) group(g *Group) {
	f.line("group %q {", g.Name)
	if f.job.Multiregion && g.Count == f.job.lowestCount() {
		f.line("count = 0")
	} else {
		f.lineIf(g.Count != 1 || g.Scaling != NoScaling, "count = %d", g.Count)
	}
	f.lineIf(g.FailOnTimeout, "max_run_duration = \"24h\"\nfail_on_timeout = true")
	f.lineIf(g.OnFailure, "restart {\non_failure = true\n}")
	f.podBlock(g)
	f.update(g)
	f.scaling(g)
	f.lineIf(g.FollowsDocker(), "ephemeral_disk {\nsize = 0\n}")
	f.network(g)

	for _, name := range g.Volumes {
		f.line("volume %q {\ntype = \"host\"\nsource = %q", name, name)
		f.line(`access_mode = "single-node-multi-writer"`) // for replicas and canaries
		f.lineIf(InPool(name) && g.MaxLoss != "", "max_loss = %q", g.MaxLoss)
		f.lineIf(InPool(name) && g.Backup != "", "backup = %s", g.Backup)
		f.lineIf(g.Creates, "create = true\norigin = %q\nformer_sources = [%q]", "soak:./"+name, name+"-former")
		f.lineIf(g.GroupOwned, "group = %d", f.VolumeGroup)
		f.line("}")
	}
	for _, s := range g.Services {
		if !s.InTask {
			f.service(g, s)
		}
	}
	for _, t := range g.Tasks {
		f.task(g, t)
	}
	f.initTasks(g)
	f.line("}")
}

// update gives a broken version short deadlines, and a good one deadlines that outlast the faults of the soak test.
func (f *file) update(g *Group) {
	switch {
	case slices.ContainsFunc(g.Tasks, func(t *Task) bool { return t.Broken != "" }):
		f.line("update {\nmin_healthy_time = \"6s\"\nhealthy_deadline = \"7s\"\nprogress_deadline = \"8s\"")
	case g.Update == NoUpdateBlock:
		return
	default:
		f.line("update {\nmin_healthy_time = \"1s\"\nhealthy_deadline = \"9m\"")
	}

	f.lineIf(g.Update == Canary, "canary = 1")
	f.lineIf(g.Update == BlueGreen, "canary = %d\nauto_promote = true", max(g.Count, 1))
	f.lineIf(g.Update == StopFirst, "max_surge = 0")
	f.lineIf(g.Update == AllAtOnce, "max_parallel = 0")
	f.lineIf(g.Update == Recreate, "recreate = true")
	f.lineIf(g.ImmediateAccess, "immediate_access = true")
	f.lineIf(g.OnFailure, "no_fallback = true")
	f.lineIf(g.AutoRevert, "auto_revert = true")
	f.snapshots(g)
	f.lineIf(f.job.NewerImages != "", "newer_images = %q", f.job.NewerImages)
	f.lineIf(f.job.NewerImages == "auto", `image_age = "72h"`)
	f.line("}")
}

func (f *file) scaling(g *Group) {
	f.lineIf(g.Scaling == ToZero, "scaling {\nmin = 0\nmax = 1\npolicy {\nrequests = 10000\nidle = \"8s\"\n}\n}")
	f.lineIf(g.Scaling == ByMemory, "scaling {\nmin = 1\nmax = 3\npolicy {\nmemory = 90\ncooldown = \"24h\"\n}\n}")
	f.lineIf(g.Scaling == BoundsOnly, "scaling {\nenabled = false\nmin = 1\nmax = 3\n}")
}

func (f *file) network(g *Group) {
	published := slices.DeleteFunc(slices.Clone(g.Ports), func(p *Port) bool { return !p.Published })
	if g.Mode == "" && len(published) == 0 {
		return
	}

	f.line("network {")
	f.lineIf(g.Mode != "", "mode = %q", g.Mode)
	f.lineIf(g.AllowFrom != "", "allow_from = %s", g.AllowFrom)
	f.lineIf(g.Subdomain != "", "hostname = \"m-${NOMAD_SHORT_ALLOC_ID}\"\nsubdomain = %q", g.Subdomain)
	f.lineIf(g.DockerDNS, "docker_dns = true")
	for _, p := range published {
		f.line("port %q {", p.Label)
		f.lineIf(p.Static != 0, "static = %d", f.FirstPort+p.Static)
		f.lineIf(p.Number != 0, "to = %d", p.Number)
		f.lineIf(g.OnlyTCP, `protocol = "tcp"`)
		isLiteral := p.Literal && !f.Simulated // a simulated node has only its main address
		f.lineIf(p.NodeOnly && !isLiteral, `host_network = "loopback"`)
		f.lineIf(p.NodeOnly && isLiteral, `host_network = "127.0.0.1"`)
		f.line("}")
	}
	f.line("}")
}

func (f *file) service(g *Group, s *Service) {
	f.line("service {\nname = %q", s.Name)
	if p := g.Port(s.Port); p != nil {
		f.port(p)
	}
	f.lineIf(g.DockerDNS, `aliases = ["alias-%s"]`, s.Name)
	f.composeMeta(g, s)
	f.lineIf(s.Headless, "headless = true")
	f.lineIf(s.PublishNotReady, "publish_not_ready = true")
	f.lineIf(s.Locality != "", "locality = %q", s.Locality)
	f.lineIf(s.Failover, `failover = ["global", "other"]`)
	f.lineIf(s.Export, `export = ["other"]`)
	f.lineIf(g.IsPod() && !s.InTask, "selector {\nlabels = { app = \"soak\" }\n}")
	f.routes(s)

	for _, kind := range s.Checks {
		f.line("check {\ntype = %q", kind)
		f.lineIf(kind == "http" && s.CheckID == 0, `path = "/health"`)
		f.lineIf(kind == "http" && s.CheckID != 0, `path = "/health?%d"`, s.CheckID)
		f.line("interval = \"10s\"\ntimeout = \"10s\"\n}")
	}

	f.lineIf(s.Connect, "connect {\nsidecar_service {")
	f.lineIf(len(s.Upstreams) > 0, "proxy {")
	for _, u := range s.Upstreams {
		f.line("upstreams {\ndestination_name = %q\nlocal_bind_port = %d\n}", u.Service, u.Port)
	}
	f.lineIf(len(s.Upstreams) > 0, "}")
	f.lineIf(s.Connect, "}\n}")
	f.line("}")
}

// composeMeta writes the metadata with which a Compose service joins its project's network and a shared one. A
// renamed job has none, because the cluster would give its services other names than those of its predecessor.
func (f *file) composeMeta(g *Group, s *Service) {
	if g.DockerDNS && f.job.Name == firstName {
		f.line("meta = {")
		f.line(`"drover.network.%s_default" = "alias-%s"`, f.job.Name, s.Name)
		f.line(`"drover.network.shared" = "alias-%s"`, s.Name)
		f.line("}")
	}
}

func (f *file) port(p *Port) {
	f.lineIf(p.Published, "port = %q", p.Label)
	f.lineIf(!p.Published, `port = "%d"`, p.Number)
}

func (f *file) routes(s *Service) {
	var tags []string
	for _, r := range s.Routes {
		switch {
		case r.TCP:
			f.line("ingress { port = %d }", f.FirstPort+r.ID)
		case r.Tag:
			tag := fmt.Sprintf("traefik.http.routers.r%d.rule=Host(`%s`)", r.ID, f.Host(r))
			if r.Path != "" {
				tag += fmt.Sprintf(" && PathPrefix(`%s`)", r.Path)
			}
			tags = append(tags, strconv.Quote(tag))
		default:
			f.line("ingress {\nhosts = [%q]", f.Host(r))
			f.lineIf(r.Path != "", "path = %q", r.Path)
			f.lineIf(r.Options, `redirect_from = ["www.%s"]`, f.Host(r))
			f.lineIf(r.Options && len(s.Routes) == 1, "middlewares = [%q]", Middleware)
			f.line("}")
		}
	}
	f.lineIf(len(tags) > 0, "tags = [%s]", strings.Join(tags, ", "))
}

func (f *file) task(g *Group, t *Task) {
	f.line("task %q {\ndriver = %q", t.Name, t.Driver)
	f.config(g, t)
	f.env(g, t)
	f.lineIf(!t.AsInDocker, "resources {\ncpu = 10\nmemory = 64\n}")
	f.lineIf(t.AsInDocker, "resources {\ncpu = 1\nmemory = 64\n}")
	f.lineIf(t.Sidecar != "", "lifecycle {\nhook = %q\nsidecar = true\n}", t.Sidecar)
	f.lineIf(t.Literal, "expand_env = false")
	f.preStop(t)
	f.beforeDeploy(t)
	f.probes(g, t)
	f.secret(t.Secret)
	f.lineIf(t.Broken == NoVariable, `secret "needed" { path = "app/absent" }`)
	f.lineIf(t.Broken == NoItem, `secret "needed" { path = %q }`, VariablePath)
	f.lineIf(t.Broken == NoEnvItem, "secret \"needed\" {\npath = %q\nenv = { NEEDED = \"absent\" }\n}", VariablePath)

	for _, name := range g.Volumes {
		f.line("volume_mount {\nvolume = %q\ndestination = %q\n}", name, t.MountPoint(name))
		f.lineIf(t.SubPath, "volume_mount {\nvolume = %q\ndestination = %q\nsub_path = \"sub/path\"\n"+
			"copy_from_image = %t\n}", name, t.MountPoint(name+"-sub"), !t.NoTaskDirs)
		f.lineIf(t.CopiesFile, "volume_mount {\nvolume = %q\ndestination = %q\nsub_path = \"copied\"\n"+
			"copy_from = \"local/copied\"\n}", name, t.MountPoint(name+"-copied"))
	}
	f.lineIf(t.CopiesFile, "template {\ndestination = \"local/copied\"\ndata = \"text\"\n}")
	for _, template := range t.Templates {
		f.template(template)
	}
	for _, s := range g.Services {
		if s.InTask && g.Tasks[g.Port(s.Port).Task] == t {
			f.service(g, s)
		}
	}
	f.line("}")
}

// MountPoint returns the destination of a volume. A native process can mount one only in its task directory.
func (t *Task) MountPoint(volume string) string {
	if t.Driver == "docker" {
		return "/" + volume
	}
	return "local/" + volume
}

func (f *file) config(g *Group, t *Task) {
	if t.Driver != "docker" {
		f.line("config { command = %q }", f.Command)
		return
	}

	var labels []string
	for _, p := range g.Ports {
		if p.Published && g.Tasks[p.Task] == t {
			labels = append(labels, strconv.Quote(p.Label))
		}
	}
	isMixed := slices.ContainsFunc(g.Tasks, func(o *Task) bool { return g.Network(o) != g.Network(t) })

	image := f.Image
	if t.ImageVolume && !f.Simulated { // the fake driver has no images
		image = VolumeImage
	}

	f.line("config {")
	f.lineIf(t.Broken != NoImage, "image = %q", image)
	f.lineIf(t.Broken == NoImage, `image = "127.0.0.1:1/workload:1"`)
	f.lineIf(t.Unlimited, "memory_hard_limit = -1")
	f.lineIf(t.AsInDocker, "healthcheck_optional = true\nhealthcheck_inherit = [\"retries\"]")
	f.lineIf(t.AsInDocker, "docker_defaults = true\ncpu_cfs_quota = 150000")
	f.lineIf(t.AsInDocker && g.Subdomain == "", `domainname = "example.test"`)
	f.lineIf(t.NoTaskDirs, "mount_task_dirs = false")
	f.lineIf(isMixed && len(labels) > 0, "ports = [%s]", strings.Join(labels, ", "))
	if t.Tmpfs != "" {
		f.line("mount {\ntype = \"tmpfs\"\ntarget = %q", TmpfsPath)
		f.lineIf(t.Tmpfs == "exec" && !t.AsInDocker, "tmpfs_options { exec = true }")
		f.lineIf(t.Tmpfs == "exec" && t.AsInDocker, "tmpfs_options {\nexec = true\nuid = 7\ngid = 7\n}")
		f.line("}")
	}
	f.line("}")
}

func (f *file) env(g *Group, t *Task) {
	var listen []string
	for _, p := range g.Ports {
		if g.Tasks[p.Task] == t {
			listen = append(listen, p.Label+"="+p.listenAddr())
		}
	}

	f.line("env {\nRELEASE = \"%d\"", t.Release)
	f.lineIf(len(listen) > 0, "LISTEN = %q", strings.Join(listen, " "))
	f.lineIf(t.Broken != "", "BROKEN = %q", t.Broken)
	f.lineIf(slices.Contains(slices.Collect(maps.Values(t.Probes)), "grpc"), "GRPC = %q", t.Name)
	f.lineIf(t.Broken == NoItem, `NEEDED = "${secret.needed.absent}"`)
	f.lineIf(t.PreStop, `PRE_STOP = "sleep"`)
	f.lineIf(t.Literal, `LITERAL = "$${RELEASE} ${NOMAD_ALLOC_ID}"`)
	f.lineIf(f.job.Exits && t.Sidecar == "", `ROLE = "exit"`)
	f.line("}")
}

func (p *Port) listenAddr() string {
	port := strconv.Itoa(p.Number)
	if p.Published {
		port = "${NOMAD_PORT_" + p.Label + "}"
	}

	switch {
	case p.Misbound == WrongPort:
		return ":0"
	case p.Misbound == WrongAddress:
		return UnreachableIP + ":" + port
	case p.Loopback:
		return "127.0.0.1:" + port
	}
	return ":" + port
}

func (f *file) template(t *Template) {
	f.line("template {\ndestination = \"local/%s\"", t.File)
	switch {
	case t.Variable:
		f.line("data = %q\nenv = true", `{{ with nomadVar "`+VariablePath+`" }}SECRET={{ .value }}{{ end }}`)
	case t.Service != "":
		f.line("data = %q\nchange_mode = \"noop\"",
			`{{ range service "`+t.Service+`" }}{{ if .Port }}{{ .Address }}:{{ .Port }} {{ end }}{{ end }}`)
	default:
		f.line("data = %q", `{{ env "NOMAD_ALLOC_ID" }}`)
	}
	f.line("}")
}
