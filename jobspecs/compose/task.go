package compose

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

const (
	defaultGrace = 10 * time.Second // Docker's time between the stop signal and SIGKILL
	routedGrace  = 30 * time.Second // as for a new job of `drover deploy`
)

func (c *converter) task(g *group, s *service, b *body) {
	b.Set("driver", "docker")
	b.SetNonEmpty("user", s.User)
	b.SetNonEmpty("kill_signal", signalName(s.StopSignal))
	b.Set("kill_timeout", killTimeout(s))
	b.Set("expand_env", false)
	s.route.write(g, s, b)
	if s.hook != "" {
		hook := b.Block("lifecycle")
		hook.Set("hook", prestart, hookComment(s))
		hook.SetNonEmpty("after", s.after)
		if s.hook == sidecar {
			hook.Set("sidecar", true)
		}
	}
	c.config(g, s, b.Block("config"))
	c.before(g, s, b)
	c.secretBlock(s, b)
	b.SetMap("env", c.env(s))
	c.taskMounts(s, b)
	g.supervision(s, b)
	c.resources(g, s, b.Block("resources"))
	c.logs(s, b)
}

func hookComment(s *service) string {
	if s.hook == sidecar {
		return "the other tasks start after this one"
	}
	return "runs to completion before the other tasks start, in each allocation"
}

// killTimeout returns a service's grace period.
func killTimeout(s *service) time.Duration {
	switch {
	case s.StopGracePeriod != nil:
		return time.Duration(*s.StopGracePeriod)
	case len(s.extension.hosts) > 0:
		return routedGrace
	}
	return defaultGrace
}

// signalName returns the name of a Linux signal, given as in "SIGTERM", "term" or "15".
func signalName(s string) string {
	const firstRealTime = 34
	names := strings.Fields("HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT " +
		"STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS")

	switch n, _ := strconv.Atoi(s); { // 0 for a name
	case s == "":
		return ""
	case n >= 1 && n <= len(names):
		return "SIG" + names[n-1]
	case n >= firstRealTime:
		return strings.TrimSuffix(fmt.Sprintf("SIGRTMIN+%d", n-firstRealTime), "+0")
	}
	return "SIG" + strings.TrimPrefix(strings.ToUpper(s), "SIG")
}

func (c *converter) env(s *service) map[string]string {
	env := map[string]string{}
	var unset []string
	for _, name := range sorted(s.Environment) {
		if v := s.Environment[name]; v != nil {
			env[name] = literal(*v)
		} else {
			unset = append(unset, name)
		}
	}
	if len(unset) > 0 {
		c.note(s.Name+".environment", strings.Join(unset, ", ")+
			" is omitted: it would come from the environment of `docker compose`, where it is not set. A value "+
			"that the image sets still applies")
	}
	return env
}

// config writes the options of the container.
func (c *converter) config(g *group, s *service, b *body) {
	b.Set("image", c.image(s))
	c.command(s, b)
	b.SetNonEmpty("work_dir", literal(s.WorkingDir))
	c.configMounts(s, b)
	c.networkOptions(g, s, b)
	c.domainName(s, b)
	b.SetNonEmpty("init", s.Init != nil && *s.Init)
	b.SetNonEmpty("tty", s.Tty)
	b.SetNonEmpty("interactive", s.StdinOpen)
	b.SetNonEmpty("readonly_rootfs", s.ReadOnly)
	b.SetNonEmpty("force_pull", s.PullPolicy == types.PullPolicyAlways)
	b.Set("docker_defaults", true)
	s.check.writeOptions(b)
	b.Set("mount_task_dirs", false) // they would hide the image's /local and /secrets
	c.privileges(s, b)
	c.limits(g, s, b)
	c.devices(s, b)
	c.tmpfs(s, b)
}

func (c *converter) domainName(s *service, b *body) {
	options := map[string]any{"image": "any", "domainname": s.DomainName}
	if _, err := taskconfig.Decode(options); err != nil {
		c.note(s.Name+".domainname", "is ignored: write a name such as example.com, of up to 63 characters")
		return
	}
	b.SetNonEmpty("domainname", s.DomainName)
}

func (c *converter) command(s *service, b *body) {
	switch {
	case len(s.Entrypoint) > 0:
		b.Set("entrypoint", literals(s.Entrypoint))
		b.SetNonEmpty("args", literals(s.Command))
	case s.Entrypoint != nil && len(s.Command) == 0: // keeps the image's command
		b.Set("entrypoint", []string{})
	case s.Entrypoint != nil: // clears the image's entrypoint
		b.Set("entrypoint", []string{""})
		b.SetNonEmpty("args", literals(s.Command))
	case len(s.Command) > 0 && s.Command[0] == "": // an empty command would be dropped
		b.Set("args", literals(s.Command))
	case len(s.Command) > 0:
		b.Set("command", literal(s.Command[0]))
		b.SetNonEmpty("args", literals(s.Command[1:]))
	}
}

// limits writes the container's kernel limits, other than those in the resources block.
func (c *converter) limits(g *group, s *service, b *body) {
	c.memoryLimit(g, s, b)
	c.cpuLimit(s, b)
	if s.ShmSize > 0 {
		b.Set("shm_size", exactSize(int64(s.ShmSize)))
	}

	if pids := s.processLimit(); pids > 0 {
		b.Set("pids_limit", int(pids))
	} else if pids < 0 {
		c.note(s.Name+".pids_limit", "a task always has a process limit, by default 4096: set a number")
	}

	if s.OomScoreAdj > 0 {
		b.Set("oom_score_adj", int(min(s.OomScoreAdj, 1000)))
	} else if s.OomScoreAdj < 0 {
		b.Set("oom_score_adj", 0)
		c.note(s.Name+".oom_score_adj", "is raised to the minimum of 0; other tasks have 200")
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

// processLimit returns a service's limit on processes and threads, or 0 if it sets none.
func (s *service) processLimit() int64 {
	limits, _ := resourcesOf(s)
	return cmp.Or(limits.Pids, s.PidsLimit)
}

func (c *converter) sysctls(s *service, b *body) {
	sysctls := map[string]string{}
	for _, name := range sorted(s.Sysctls) {
		value := s.Sysctls[name]
		if !strings.Contains(name, ".") {
			name = strings.ReplaceAll(name, "/", ".")
		}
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
		c.logRetention(s, b)
		for _, name := range sorted(s.Logging.Options) {
			if name != "max-size" && name != "max-file" {
				c.note(s.Name+".logging.options."+name, "is ignored: only max-size and max-file are supported")
			}
		}
	}
}

// logRetention writes the size and number of log files. They must fit the default ephemeral disk, because any other
// size is enforced, and would stop a container that writes much to its own filesystem.
func (c *converter) logRetention(s *service, b *body) {
	const maxMiB = 299
	size, files := s.logSize()
	switch {
	case size == 0 && files == 0:
		return
	case s.Logging.Driver == "local":
		size, files = cmp.Or(size, 20), cmp.Or(files, 5)
	default:
		size, files = cmp.Or(size, 10), cmp.Or(files, 1)
	}

	if files > maxMiB/size {
		files = min(files, maxMiB)
		size = maxMiB / files
		c.note(s.Name+".logging.options",
			fmt.Sprintf("the node keeps only %d MiB each of stdout and stderr", size*files))
	}

	logs := b.Block("logs")
	logs.Set("max_files", files)
	logs.Set("max_file_size", size)
}

// logSize returns the size of a log file in MiB and the number of files, each 0 if unset.
func (s *service) logSize() (size, files int) {
	if bytes, err := units.RAMInBytes(s.Logging.Options["max-size"]); err == nil && bytes > 0 {
		size = max(1, int(bytes>>20))
	}
	if n, err := strconv.Atoi(s.Logging.Options["max-file"]); err == nil {
		files = max(0, n)
	}
	return size, files
}
