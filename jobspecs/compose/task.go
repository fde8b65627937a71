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

	"github.com/drover-io/drover/state"
)

func (c *converter) task(g *group, s *service, b *body) {
	b.set("driver", "docker")
	b.setNonEmpty("user", s.User)
	b.setNonEmpty("kill_signal", signalName(s.StopSignal))
	if s.StopGracePeriod != nil {
		b.set("kill_timeout", time.Duration(*s.StopGracePeriod))
	}
	if s.hook != "" {
		hook := b.block("lifecycle")
		hook.set("hook", prestart, hookComment(s))
		if s.hook == sidecar {
			hook.set("sidecar", true)
		}
	}
	c.config(g, s, b.block("config"))
	b.setMap("env", c.env(s))
	for _, f := range c.files[s.Name] {
		f.template(b)
	}
	for _, m := range s.mounts.shared {
		v := b.block("volume_mount")
		v.set("volume", m.source)
		v.set("destination", m.target)
		v.setNonEmpty("read_only", m.readOnly)
	}
	restart(s, b)
	c.resources(s, b.block("resources"))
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
	b.set("image", c.image(s))
	c.command(s, b)
	b.setNonEmpty("work_dir", s.WorkingDir)
	b.setNonEmpty("volumes", s.mounts.entries)
	c.networkOptions(g, s, b)
	b.setNonEmpty("init", s.Init != nil && *s.Init)
	b.setNonEmpty("tty", s.Tty)
	b.setNonEmpty("interactive", s.StdinOpen)
	b.setNonEmpty("readonly_rootfs", s.ReadOnly)
	b.setNonEmpty("force_pull", s.PullPolicy == types.PullPolicyAlways)
	c.privileges(s, b)
	c.limits(s, b)
	for _, m := range s.mounts.named {
		m.write("volume", b)
	}
	for _, m := range s.mounts.tmpfs {
		m.write("tmpfs", b)
	}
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
		b.set("entrypoint", []string(s.Entrypoint))
		b.setNonEmpty("args", []string(s.Command))
	case s.Entrypoint != nil: // clears the image's entrypoint
		b.set("entrypoint", []string{""})
		b.setNonEmpty("args", []string(s.Command))
	case len(s.Command) > 0:
		b.set("command", s.Command[0])
		b.setNonEmpty("args", []string(s.Command[1:]))
	}
}

// privileges writes the container's security options and devices, and records those that nodes must allow.
func (c *converter) privileges(s *service, b *body) {
	b.setNonEmpty("privileged", s.Privileged)
	b.setNonEmpty("cap_add", lower(s.CapAdd))
	b.setNonEmpty("cap_drop", lower(s.CapDrop))
	b.setNonEmpty("security_opt", securityOptions(s.SecurityOpt))
	b.setNonEmpty("group_add", s.GroupAdd)
	modes := map[string]string{"pid_mode": s.Pid, "ipc_mode": s.Ipc, "uts_mode": s.Uts}
	for _, key := range sorted(modes) {
		if modes[key] == "host" {
			b.set(key, "host")
			c.prereqs.privileged = true
		}
	}
	c.prereqs.privileged = c.prereqs.privileged || s.Privileged
	for _, name := range lower(s.CapAdd) {
		if !slices.Contains(c.in.DefaultCaps, name) && !slices.Contains(c.prereqs.caps, name) {
			c.prereqs.caps = append(c.prereqs.caps, name)
		}
	}
	for _, option := range s.SecurityOpt {
		c.prereqs.unconfined = c.prereqs.unconfined || strings.Contains(option, "unconfined")
	}
	for _, d := range s.Devices {
		if !slices.Contains(c.prereqs.devices, d.Source) {
			c.prereqs.devices = append(c.prereqs.devices, d.Source)
		}
		device := b.block("devices")
		device.set("host_path", d.Source)
		device.set("container_path", d.Target)
		device.setNonEmpty("cgroup_permissions", d.Permissions)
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
		b.set("memory_hard_limit", int(limit>>20))
	}
	if s.ShmSize > 0 {
		b.set("shm_size", mebibytes(int64(s.ShmSize)))
	}
	pids := s.PidsLimit
	if l := deployOf(s).Resources.Limits; l != nil && l.Pids > 0 {
		pids = l.Pids
	}
	if pids > 0 {
		b.set("pids_limit", int(pids))
	}
	if s.OomScoreAdj > 0 {
		b.set("oom_score_adj", int(min(s.OomScoreAdj, 1000)))
	}
	ulimits := map[string]string{}
	for name, l := range s.Ulimits {
		ulimits[name] = strconv.Itoa(cmp.Or(l.Single, l.Soft))
		if l.Single == 0 && l.Soft != l.Hard {
			ulimits[name] = fmt.Sprintf("%d:%d", l.Soft, l.Hard)
		}
	}
	if len(ulimits) > 0 {
		b.set("ulimit", ulimits)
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
		b.set("sysctl", sysctls)
	}
}

// logs writes the task's log retention.
func (c *converter) logs(s *service, b *body) {
	if s.Logging == nil {
		return
	}
	switch s.Logging.Driver {
	case "none":
		b.block("logs").set("disabled", true)
	case "", "json-file", "local":
		if size, files := s.logSize(); size+files > 0 {
			logs := b.block("logs")
			logs.setNonEmpty("max_files", files)
			logs.setNonEmpty("max_file_size", size)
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
		b.block("ephemeral_disk").set("size", defaultDisk+output)
	}
}
