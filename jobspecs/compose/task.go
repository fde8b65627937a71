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
	b.put("driver", "docker")
	b.set("user", s.User)
	b.set("kill_signal", signalName(s.StopSignal))
	if s.StopGracePeriod != nil {
		b.put("kill_timeout", time.Duration(*s.StopGracePeriod))
	}
	if s.hook != "" {
		hook := b.block("lifecycle")
		hook.put("hook", prestart, hookRemark(s))
		if s.hook == sidecar {
			hook.put("sidecar", true)
		}
	}
	c.config(g, s, b.block("config"))
	b.pairs("env", c.env(s))
	for _, f := range c.files[s.Name] {
		f.template(b)
	}
	for _, m := range s.keeps.shared {
		v := b.block("volume_mount")
		v.put("volume", m.source)
		v.put("destination", m.target)
		v.set("read_only", m.readOnly)
	}
	restart(s, b)
	c.resources(s, b.block("resources"))
	c.logs(s, b)
}

func hookRemark(s *service) string {
	if s.hook == sidecar {
		return "the other tasks start when this one is healthy"
	}
	return "runs to its end before the other tasks start, in each allocation"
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
		c.note(s.Name+".environment", strings.Join(unset, ", ")+" would come from the environment of `docker "+
			"compose`, where it is not set: it is left out")
	}
	return env
}

// config writes the options of the container.
func (c *converter) config(g *group, s *service, b *body) {
	b.put("image", c.image(s))
	c.command(s, b)
	b.set("work_dir", s.WorkingDir)
	b.set("volumes", s.keeps.entries)
	c.networkOptions(g, s, b)
	b.set("init", s.Init != nil && *s.Init)
	b.set("tty", s.Tty)
	b.set("interactive", s.StdinOpen)
	b.set("readonly_rootfs", s.ReadOnly)
	b.set("force_pull", s.PullPolicy == types.PullPolicyAlways)
	c.rights(s, b)
	c.limits(s, b)
	for _, m := range s.keeps.named {
		m.write("volume", b)
	}
	for _, m := range s.keeps.memory {
		m.write("tmpfs", b)
	}
}

// image names the image, and says how to build one that is built.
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
			arg += "=" + marked.ReplaceAllString(*v, "…")
		}
		build = append(build, "--build-arg", strconv.Quote(arg))
	}
	c.note(s.Name+".build", "build the image and import it, before the job runs",
		strings.Join(append(build, context), " "), "docker save "+name+" | drover image import -")
	return name
}

func (c *converter) command(s *service, b *body) {
	switch {
	case len(s.Entrypoint) > 0:
		b.put("entrypoint", []string(s.Entrypoint))
		b.set("args", []string(s.Command))
	case s.Entrypoint != nil: // the image's is not wanted
		b.put("entrypoint", []string{""})
		b.set("args", []string(s.Command))
	case len(s.Command) > 0:
		b.put("command", s.Command[0])
		b.set("args", []string(s.Command[1:]))
	}
}

// rights are what a container may do beyond the usual. Nodes have to allow most of it.
func (c *converter) rights(s *service, b *body) {
	b.set("privileged", s.Privileged)
	b.set("cap_add", lower(s.CapAdd))
	b.set("cap_drop", lower(s.CapDrop))
	b.set("security_opt", securityOptions(s.SecurityOpt))
	b.set("group_add", s.GroupAdd)
	modes := map[string]string{"pid_mode": s.Pid, "ipc_mode": s.Ipc, "uts_mode": s.Uts}
	for _, key := range sorted(modes) {
		if modes[key] == "host" {
			b.put(key, "host")
			c.ask.privileged = true
		}
	}
	c.ask.privileged = c.ask.privileged || s.Privileged
	for _, name := range lower(s.CapAdd) {
		if !slices.Contains(c.in.DefaultCaps, name) && !slices.Contains(c.ask.caps, name) {
			c.ask.caps = append(c.ask.caps, name)
		}
	}
	for _, option := range s.SecurityOpt {
		c.ask.unconfined = c.ask.unconfined || strings.Contains(option, "unconfined")
	}
	for _, d := range s.Devices {
		if !slices.Contains(c.ask.devices, d.Source) {
			c.ask.devices = append(c.ask.devices, d.Source)
		}
		device := b.block("devices")
		device.put("host_path", d.Source)
		device.put("container_path", d.Target)
		device.set("cgroup_permissions", d.Permissions)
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

// limits are those of the kernel but for CPU and memory.
func (c *converter) limits(s *service, b *body) {
	if limit, least := memory(s); least > 0 && limit > least {
		b.put("memory_hard_limit", int(limit>>20))
	}
	if s.ShmSize > 0 {
		b.put("shm_size", mebibytes(int64(s.ShmSize)))
	}
	pids := s.PidsLimit
	if l := deployOf(s).Resources.Limits; l != nil && l.Pids > 0 {
		pids = l.Pids
	}
	if pids > 0 {
		b.put("pids_limit", int(pids))
	}
	if s.OomScoreAdj > 0 {
		b.put("oom_score_adj", int(min(s.OomScoreAdj, 1000)))
	}
	ulimits := map[string]string{}
	for name, l := range s.Ulimits {
		ulimits[name] = strconv.Itoa(cmp.Or(l.Single, l.Soft))
		if l.Single == 0 && l.Soft != l.Hard {
			ulimits[name] = fmt.Sprintf("%d:%d", l.Soft, l.Hard)
		}
	}
	if len(ulimits) > 0 {
		b.put("ulimit", ulimits)
	}
	c.sysctls(s, b)
}

func (c *converter) sysctls(s *service, b *body) {
	sysctls := map[string]string{}
	for _, name := range sorted(s.Sysctls) {
		value := s.Sysctls[name]
		if strings.HasPrefix(name, "net.") && s.mode == state.NetworkHost {
			c.note(s.Name+".sysctls", name+" would change the node's network, which the task shares: set it on the "+
				"nodes",
				"sysctl -w "+name+"="+value)
			continue
		}
		sysctls[name] = value
	}
	if len(sysctls) > 0 {
		b.put("sysctl", sysctls)
	}
}

// logs bounds the output that is kept.
func (c *converter) logs(s *service, b *body) {
	if s.Logging == nil {
		return
	}
	switch s.Logging.Driver {
	case "none":
		b.block("logs").put("disabled", true)
	case "", "json-file", "local":
		if size, files := s.logSize(); size+files > 0 {
			logs := b.block("logs")
			logs.set("max_files", files)
			logs.set("max_file_size", size)
		}
	default:
		c.note(s.Name+".logging", "output stays on the node, where `drover alloc logs` reads it: there is no driver "+
			s.Logging.Driver+"; collect the files below the allocation's alloc/logs")
	}
}

// logSize is the size of a file of output in MiB and how many there are; 0 for what Compose does not say.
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

// disk makes room for output that the usual disk of an allocation does not hold.
func (g *group) disk(b *body) {
	const usual, file = 300, 10 // MiB; as many files of a task are kept unless it says otherwise
	output := 0
	for _, s := range g.services {
		size, files := s.logSize()
		output += 2 * cmp.Or(size, file) * cmp.Or(files, file) // two streams
	}
	if output > usual*len(g.services) {
		b.block("ephemeral_disk").put("size", usual+output)
	}
}
