package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"

	"github.com/drover-io/drover/internal/convert/hclgen"
	"github.com/drover-io/drover/state"
)

func (c *converter) task(g *group, s *service, b *body) {
	b.Set("driver", "docker")
	b.SetNonEmpty("user", s.User)
	b.SetNonEmpty("kill_signal", signalName(s.StopSignal))
	if s.StopGracePeriod != nil {
		b.Set("kill_timeout", time.Duration(*s.StopGracePeriod))
	}
	if s.hook != "" {
		hook := b.Block("lifecycle")
		hook.Set("hook", prestart, hookComment(s))
		if s.hook == sidecar {
			hook.Set("sidecar", true)
		}
	}
	c.config(g, s, b.Block("config"))
	c.secretBlock(s, b)
	b.SetMap("env", c.env(s))
	c.taskMounts(s, b)
	restart(s, b)
	c.resources(s, b.Block("resources"))
	c.logs(s, b)
}

func hookComment(s *service) string {
	if s.hook == sidecar {
		return "the other tasks start once this one is healthy"
	}
	return "runs to completion before the other tasks start, in each allocation"
}

func signalName(s string) string {
	if s == "" || strings.HasPrefix(s, "SIG") {
		return s
	}
	return "SIG" + strings.ToUpper(s)
}

func (c *converter) env(s *service) map[string]string {
	env := map[string]string{}
	var unset []string
	for _, name := range sorted(s.Environment) {
		if v := s.Environment[name]; v != nil {
			env[name] = *v
		} else {
			unset = append(unset, name)
		}
	}
	if len(unset) > 0 {
		c.note(s.Name+".environment", strings.Join(unset, ", ")+
			" is omitted: it would come from the environment of `docker compose`, where it is not set")
	}
	return env
}

// config writes the options of the container.
func (c *converter) config(g *group, s *service, b *body) {
	b.Set("image", c.image(s))
	c.command(s, b)
	b.SetNonEmpty("work_dir", s.WorkingDir)
	c.configMounts(s, b)
	c.networkOptions(g, s, b)
	b.SetNonEmpty("init", s.Init != nil && *s.Init)
	b.SetNonEmpty("tty", s.Tty)
	b.SetNonEmpty("interactive", s.StdinOpen)
	b.SetNonEmpty("readonly_rootfs", s.ReadOnly)
	b.SetNonEmpty("force_pull", s.PullPolicy == types.PullPolicyAlways)
	c.privileges(s, b)
	c.limits(s, b)
	c.tmpfs(s, b)
}

// image returns the image name. If the service has a build section, it adds a note with the commands to build the
// image.
func (c *converter) image(s *service) string {
	if s.Build == nil {
		return s.Image
	}
	name := s.Image
	if name == "" {
		name = c.project.Name + "-" + s.Name + ":1"
	}
	build := []string{"docker build", "--tag", name}
	context := relative(".", s.Build.Context)
	if file := s.Build.Dockerfile; file != "" && file != "Dockerfile" {
		build = append(build, "--file", strings.TrimSuffix(context, "/")+"/"+file)
	}
	if s.Build.Target != "" {
		build = append(build, "--target", s.Build.Target)
	}
	for _, arg := range sorted(s.Build.Args) {
		if v := s.Build.Args[arg]; v != nil {
			arg += "=" + secretMarker.ReplaceAllString(*v, "…")
		}
		build = append(build, "--build-arg", strconv.Quote(arg))
	}
	c.note(s.Name+".build", "build and import the image before you run the job",
		strings.Join(append(build, context), " "), "docker save "+name+" | drover image import -")
	return name
}

func (c *converter) command(s *service, b *body) {
	switch {
	case len(s.Entrypoint) > 0:
		b.Set("entrypoint", []string(s.Entrypoint))
		b.SetNonEmpty("args", []string(s.Command))
	case s.Entrypoint != nil: // clears the image's entrypoint
		b.Set("entrypoint", []string{""})
		b.SetNonEmpty("args", []string(s.Command))
	case len(s.Command) > 0:
		b.Set("command", s.Command[0])
		b.SetNonEmpty("args", []string(s.Command[1:]))
	}
}

// privileges writes the container's security options and devices, and records those that nodes must allow.
func (c *converter) privileges(s *service, b *body) {
	b.SetNonEmpty("privileged", s.Privileged)
	b.SetNonEmpty("cap_add", lower(s.CapAdd))
	b.SetNonEmpty("cap_drop", lower(s.CapDrop))
	b.SetNonEmpty("security_opt", securityOptions(s.SecurityOpt))
	b.SetNonEmpty("group_add", s.GroupAdd)
	modes := map[string]string{"pid_mode": s.Pid, "ipc_mode": s.Ipc, "uts_mode": s.Uts}
	for _, key := range sorted(modes) {
		if modes[key] == "host" {
			b.Set(key, "host")
			c.prereqs.Privileged = true
		}
	}
	c.prereqs.Privileged = c.prereqs.Privileged || s.Privileged
	for _, name := range lower(s.CapAdd) {
		if !slices.Contains(c.in.DefaultCaps, name) && !slices.Contains(c.prereqs.Caps, name) {
			c.prereqs.Caps = append(c.prereqs.Caps, name)
		}
	}
	for _, option := range s.SecurityOpt {
		c.prereqs.Unconfined = c.prereqs.Unconfined || strings.Contains(option, "unconfined")
	}
	for _, d := range s.Devices {
		if !slices.Contains(c.prereqs.Devices, d.Source) {
			c.prereqs.Devices = append(c.prereqs.Devices, d.Source)
		}
		device := b.Block("devices")
		device.Set("host_path", d.Source)
		device.Set("container_path", d.Target)
		device.SetNonEmpty("cgroup_permissions", d.Permissions)
	}
}

func lower(names []string) []string {
	var out []string
	for _, n := range names {
		out = append(out, strings.TrimPrefix(strings.ToLower(n), "cap_"))
	}
	return out
}

func securityOptions(list []string) []string {
	var out []string
	for _, o := range list {
		out = append(out, strings.Replace(o, ":", "=", 1))
	}
	return out
}

// limits writes the container's kernel limits, other than those in the resources block.
func (c *converter) limits(s *service, b *body) {
	if limit, reservation := memory(s); reservation > 0 && limit > reservation {
		b.Set("memory_hard_limit", int(limit>>20))
	}
	if s.ShmSize > 0 {
		b.Set("shm_size", hclgen.Mebibytes(int64(s.ShmSize)))
	}
	pids := s.PidsLimit
	if l := deployOf(s).Resources.Limits; l != nil && l.Pids > 0 {
		pids = l.Pids
	}
	if pids > 0 {
		b.Set("pids_limit", int(pids))
	}
	if s.OomScoreAdj > 0 {
		b.Set("oom_score_adj", int(min(s.OomScoreAdj, 1000)))
	}
	ulimits := map[string]string{}
	for name, l := range s.Ulimits {
		ulimits[name] = strconv.Itoa(cmp.Or(l.Single, l.Soft))
		if l.Single == 0 && l.Soft != l.Hard {
			ulimits[name] = fmt.Sprintf("%d:%d", l.Soft, l.Hard)
		}
	}
	if len(ulimits) > 0 {
		b.Set("ulimit", ulimits)
	}
	c.sysctls(s, b)
}

func (c *converter) sysctls(s *service, b *body) {
	sysctls := map[string]string{}
	for _, name := range sorted(s.Sysctls) {
		value := s.Sysctls[name]
		if strings.HasPrefix(name, "net.") && s.mode == state.NetworkHost {
			c.note(s.Name+".sysctls",
				name+" would change the node's network, which the task shares: set it on the nodes instead",
				"sysctl -w "+name+"="+value)
			continue
		}
		sysctls[name] = value
	}
	if len(sysctls) > 0 {
		b.Set("sysctl", sysctls)
	}
}

// logs writes the task's log retention.
func (c *converter) logs(s *service, b *body) {
	if s.Logging == nil {
		return
	}
	switch s.Logging.Driver {
	case "none":
		b.Block("logs").Set("disabled", true)
	case "", "json-file", "local":
		if size, files := s.logSize(); size+files > 0 {
			logs := b.Block("logs")
			logs.SetNonEmpty("max_files", files)
			logs.SetNonEmpty("max_file_size", size)
		}
	default:
		c.note(s.Name+".logging", "logging driver "+
			s.Logging.Driver+" is not supported: logs stay on the node, where `drover alloc logs` reads them; to "+
			"ship them, collect the files in the allocation's alloc/logs")
	}
}

// logSize returns the size of a log file in MiB and the number of files, each 0 if unset.
func (s *service) logSize() (size, files int) {
	if s.Logging == nil {
		return 0, 0
	}
	if bytes, err := units.RAMInBytes(s.Logging.Options["max-size"]); err == nil && bytes > 0 {
		size = max(1, int(bytes>>20))
	}
	if n, err := strconv.Atoi(s.Logging.Options["max-file"]); err == nil {
		files = max(0, n)
	}
	return size, files
}

// disk enlarges the ephemeral disk if the logs would not fit into the default size.
func (g *group) disk(b *body) {
	const defaultDisk, logDefault = 300, 10 // defaults: disk MiB, and both the MiB per log file and the number of files
	output := 0
	for _, s := range g.services {
		size, files := s.logSize()
		output += 2 * cmp.Or(size, logDefault) * cmp.Or(files, logDefault) // stdout and stderr
	}
	if output > defaultDisk*len(g.services) {
		b.Block("ephemeral_disk").Set("size", defaultDisk+output)
	}
}
