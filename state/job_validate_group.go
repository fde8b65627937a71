package state

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// sortErrors sorts errors that were collected in map order, so that the result is deterministic.
func sortErrors(errs []error) {
	slices.SortStableFunc(errs, func(a, b error) int { return cmp.Compare(a.Error(), b.Error()) })
}

func (v validation) taskGroup(g *TaskGroup) {
	v.wideName("name", g.Name, forbiddenInGroupName)
	v.between("count", g.Count, 0, maxCount, "")
	v.constraints(g.Constraints)
	v.affinities(g.Affinities)
	v.spreads(g.Spreads)
	v.pairs("meta", g.Meta, maxMetaBytes)
	v.networks(g.Networks)
	v.volumes(g.Volumes)
	v.groupRestart(&g.RestartPolicy)
	v.reschedule(&g.ReschedulePolicy)
	v.disk(g)
	v.disconnect(g.Disconnect)
	v.pod(g.Pod)
	v.services(g.Services, g)
	v.atMost("task", len(g.Tasks), maxTasks)
	if len(g.Tasks) == 0 {
		v.errorf("task", "at least one is required")
	}
	seen, leaders := map[string]bool{}, 0
	for i := range g.Tasks[:min(len(g.Tasks), maxTasks)] {
		t := &g.Tasks[i]
		if seen[t.Name] {
			v.errorf("task", "%q is defined more than once", t.Name)
		}
		seen[t.Name] = true
		if t.Leader {
			leaders++
		}
		validation{errs: v.errs, group: g.Name, task: t.Name}.checkTask(t, g)
	}
	if leaders > 1 {
		v.errorf("task", "at most one task can be the leader, got %d", leaders)
	}
	if len(g.Tasks) > 0 && g.MainTask() == nil {
		v.errorf("task", "every task has a lifecycle block; at least one must be a main task without one")
	}
	v.shutdownDelay(g.ShutdownDelay)
}

func (v validation) networks(networks []Network) {
	v.atMost("network", len(networks), 1)
	for i := range networks[:min(len(networks), 1)] {
		n := &networks[i]
		v.oneOf("network.mode", n.Mode, "", NetworkHost, NetworkBridge, NetworkNone)
		v.dns(n)
		v.subdomain(n)
		v.dockerDNS(n)
		v.allowFrom(n)
		ports := len(n.ReservedPorts) + len(n.DynamicPorts)
		if n.Mode == NetworkNone && ports > 0 {
			v.errorf("network.port", "ports are unreachable in mode %q; set mode = %q", n.Mode, NetworkBridge)
		}
		v.atMost("network.port", ports, maxPorts)
		if ports > maxPorts {
			return
		}
		labels := map[string]bool{}
		for _, p := range slices.Concat(n.ReservedPorts, n.DynamicPorts) {
			v.port(p, labels)
			v.portProtocol(n, p)
		}
		for k, p := range n.ReservedPorts {
			v.between("network.port."+p.Label+".static", p.Value, 1, 65535, "")
			if slices.ContainsFunc(n.ReservedPorts[:k], p.collides) {
				v.errorf("network.port."+p.Label+".static", "port %d is defined more than once", p.Value)
			}
		}
		for _, p := range n.DynamicPorts {
			if p.Value != 0 {
				v.errorf("network.port."+p.Label, "a dynamic port must not have a number, got %d", p.Value)
			}
		}
	}
}

func (v validation) port(p Port, labels map[string]bool) {
	v.name("network.port", p.Label)
	if labels[p.Label] {
		v.errorf("network.port", "label %q is defined more than once", p.Label)
	}
	labels[p.Label] = true
	v.between("network.port."+p.Label+".to", p.To, -1, 65535, "")
	if isInterpolated(p.HostNetwork) {
		if err := checkText(p.HostNetwork); err != nil {
			v.errorf("network.port."+p.Label+".host_network", "%v", err)
		}
	} else if p.HostNetwork != "" {
		v.name("network.port."+p.Label+".host_network", p.HostNetwork)
	}
}

// dns checks the host name and resolv.conf settings of containers.
func (v validation) dns(n *Network) {
	if n.Hostname != "" && !validDNSName(interpolate(n.Hostname, anyValue)) {
		v.errorf("network.hostname", "%q is not a valid host name", truncate(n.Hostname, maxNameBytes))
	}
	if n.DNS == nil {
		return
	}
	v.atMost("network.dns.servers", len(n.DNS.Servers), maxNameservers)
	for _, s := range n.DNS.Servers {
		if _, err := netip.ParseAddr(s); err != nil && (!isInterpolated(s) || checkText(s) != nil) {
			v.errorf("network.dns.servers", "%q is not an IP address", truncate(s, maxNameBytes))
		}
	}
	for field, list := range map[string][]string{"searches": n.DNS.Searches, "options": n.DNS.Options} {
		v.atMost("network.dns."+field, len(list), maxTags)
		for _, s := range list {
			if err := checkText(s); err != nil || s == "" || strings.ContainsAny(s, " \t") {
				v.errorf("network.dns."+field, "%q must be a single word", truncate(s, maxNameBytes))
			}
		}
	}
}

// anyValue is a lookup function for validation, where the value of a variable is not known yet.
func anyValue(string) (string, bool) { return "x", true }

// validDNSName reports whether name consists of valid DNS labels separated by dots.
func validDNSName(name string) bool {
	return len(name) <= maxNameBytes && !slices.ContainsFunc(strings.Split(name, "."), func(label string) bool {
		return label == "" || strings.Trim(label, "-") != label || strings.Trim(label, hostNameBytes) != ""
	})
}

const (
	hostNameBytes  = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-"
	maxNameservers = 3 // resolvers ignore any further servers
)

func (v validation) restart(p *RestartPolicy) {
	if p.Mode != RestartModeFail && p.Mode != RestartModeDelay {
		v.errorf("restart.mode", "must be %q or %q, got %q", RestartModeFail, RestartModeDelay, p.Mode)
	}
	v.between("restart.attempts", p.Attempts, 0, math.MaxInt32, "")
	if p.Interval < 0 {
		v.errorf("restart.interval", "must not be negative, got %s", p.Interval)
	}
	if p.Delay < 0 {
		v.errorf("restart.delay", "must not be negative, got %s", p.Delay)
	}
}

// groupRestart adds the rules that, as in Nomad, apply to a group's restart block but not to a task's.
func (v validation) groupRestart(p *RestartPolicy) {
	v.restart(p)
	switch {
	case p.Interval < 0:
	case p.Interval < minInterval:
		v.errorf("restart.interval", "must be at least %s, got %s", minInterval, p.Interval)
	case p.Attempts > 0 && p.Delay > p.Interval/time.Duration(p.Attempts):
		v.errorf("restart", "%d attempts with a delay of %s do not fit into an interval of %s",
			p.Attempts, p.Delay, p.Interval)
	}
}

func (v validation) reschedule(p *ReschedulePolicy) {
	v.between("reschedule.attempts", p.Attempts, 0, maxCount, "")
	if p.Attempts > 0 && p.Unlimited {
		v.errorf("reschedule", "attempts and unlimited are mutually exclusive")
	}
	if p.Attempts <= 0 && !p.Unlimited { // rescheduling is disabled, so the other fields are unused
		return
	}
	if p.Attempts > 0 && p.Interval < minReschedule {
		v.errorf("reschedule.interval", "must be at least %s when attempts is set, for example 1h, got %s",
			minReschedule, p.Interval)
	}
	if p.Delay < minInterval {
		v.errorf("reschedule.delay", "must be at least %s, got %s", minInterval, p.Delay)
	}
	switch p.DelayFunction {
	case DelayConstant:
	case DelayExponential, DelayFibonacci:
		if p.MaxDelay < p.Delay {
			v.errorf("reschedule.max_delay", "must be at least the delay of %s, got %s", p.Delay, p.MaxDelay)
		}
	default:
		v.errorf("reschedule.delay_function", "must be %q, %q or %q, got %q",
			DelayConstant, DelayExponential, DelayFibonacci, p.DelayFunction)
	}
}

func (v validation) checkTask(t *Task, g *TaskGroup) {
	if err := checkTaskName(t.Name); err != nil {
		v.errorf("name", "%v", err)
	}
	if t.Name == "alloc" {
		v.errorf("name", `must not be "alloc", which is the name of the shared directory`)
	}
	v.name("driver", t.Driver)
	if err := checkText(t.User); err != nil {
		v.errorf("user", "%v", err)
	}
	v.config(t.Config)
	v.pairs("env", t.Env, maxEnvBytes)
	v.pairs("meta", t.Meta, maxMetaBytes)
	v.constraints(t.Constraints)
	v.affinities(t.Affinities)
	v.resources(&t.Resources)
	v.taskScaling(t)
	v.restart(&t.RestartPolicy)
	v.logs(&t.LogConfig, g.EphemeralDisk.SizeMB)
	v.artifacts(t.Artifacts)
	v.templates(t.Templates)
	v.volumeMounts(t.VolumeMounts, g)
	v.services(t.Services, g)
	v.lifecycle(t)
	v.startOrder(t, g)
	v.probes(t, g)
	v.preStop(t)
	v.actions(t.Actions)
	v.csiPlugin(t)
	v.identities(t.Identities)
	v.shutdownDelay(t.ShutdownDelay)
	if t.KillTimeout < 0 {
		v.errorf("kill_timeout", "must not be negative, got %s", t.KillTimeout)
	}
	if t.KillSignal != "" && !KnownSignal(t.KillSignal) {
		v.errorf("kill_signal", "%q is not a valid signal; use a name such as SIGTERM, SIGINT or SIGUSR1", t.KillSignal)
	}
}

func (v validation) actions(all []Action) {
	v.atMost("action", len(all), maxActions)
	seen := map[string]bool{}
	for _, a := range all[:min(len(all), maxActions)] {
		at := "action." + truncate(a.Name, maxNameBytes)
		v.wideName(at, a.Name, forbiddenInAction)
		if seen[a.Name] {
			v.errorf(at, "is defined more than once")
		}
		seen[a.Name] = true
		v.commandLine(at, a.Command, a.Args)
	}
}

func (v validation) logs(l *LogConfig, diskMB int) {
	if l.Disabled {
		return
	}
	v.between("logs.max_files", l.MaxFiles, 1, maxCount, "")
	v.between("logs.max_file_size", l.MaxFileSizeMB, 1, maxAmount/maxTasks, " MiB")

	hasSizes := l.MaxFiles > 0 && l.MaxFileSizeMB > 0 && diskMB != 0
	if hasSizes && l.MaxFiles*l.MaxFileSizeMB >= diskMB {
		v.errorf("logs", "%d files of %d MiB do not fit into an ephemeral_disk of %d MiB",
			l.MaxFiles, l.MaxFileSizeMB, diskMB)
	}
}

// KnownSignal reports whether name, such as "SIGTERM", is a signal that a job may use.
func KnownSignal(name string) bool {
	short, ok := strings.CutPrefix(name, "SIG")
	if !ok {
		return false
	}
	switch short {
	case "ABRT", "ALRM", "BUS", "CHLD", "CONT", "FPE", "HUP", "ILL", "INT", "IO", "KILL", "PIPE", "PROF", "PWR", "QUIT",
		"SEGV", "STOP", "SYS", "TERM", "TRAP", "TSTP", "TTIN", "TTOU", "URG", "USR1", "USR2", "VTALRM", "WINCH", "XCPU",
		"XFSZ":
		return true
	}
	return isRealTime(short, "RTMIN", "+", 15) || isRealTime(short, "RTMAX", "-", 14)
}

// isRealTime reports whether short names a real-time signal, such as RTMIN+3, which halts systemd.
func isRealTime(short, base, sign string, limit int) bool {
	rest, ok := strings.CutPrefix(short, base)
	n, err := strconv.Atoi(strings.TrimPrefix(rest, sign))
	return ok && (rest == "" || err == nil && n >= 1 && n <= limit && rest == sign+strconv.Itoa(n))
}

// updates checks a group's update and migrate blocks.
func (v validation) updates(jobType string, g *TaskGroup) {
	u, m := &g.Update, &g.Migrate
	v.between("update.max_parallel", u.MaxParallel, 0, maxCount, "")
	v.between("update.canary", u.Canary, 0, maxCount, "")
	v.between("migrate.max_parallel", m.MaxParallel, 0, maxCount, "")
	if u.MaxSurge != nil {
		v.between("update.max_surge", *u.MaxSurge, 0, maxCount, "")
	}
	if u.Recreate {
		v.recreate(jobType, g)
	}
	if u.Stagger < 0 {
		v.errorf("update.stagger", "must not be negative, got %s", u.Stagger)
	}
	if RunsToEnd(jobType) {
		v.batchUpdates(jobType, g)
		return
	}
	if u.HealthCheck != "" {
		v.healthTimes("update", u.HealthCheck, u.MinHealthyTime, u.HealthyDeadline)
		v.rollout(u)
	}
	if m.HealthCheck != "" {
		v.healthTimes("migrate", m.HealthCheck, m.MinHealthyTime, m.HealthyDeadline)
	}
	if m.HealthCheck == HealthManual {
		v.errorf("migrate.health_check", "must be %q or %q; manual health is not supported during a drain",
			HealthChecks,
			HealthTaskStates)
	}
}

func (v validation) recreate(jobType string, g *TaskGroup) {
	switch surge, _ := g.Surge(); {
	case jobType != JobTypeService:
		v.errorf("update.recreate", "is valid only for service jobs; remove it")
	case surge > 0 || g.Update.Canary > 0 || g.Ordered:
		v.errorf("update.recreate", "cannot be combined with canary, max_surge or ordered; remove one of them")
	}
}

// batchUpdates rejects update and migrate options, which have no effect on batch jobs.
func (v validation) batchUpdates(jobType string, g *TaskGroup) {
	longRunningType := map[string]string{JobTypeBatch: JobTypeService, JobTypeSysBatch: JobTypeSystem}[jobType]
	const advice = "is not valid for a %s job, which has no deployments; remove it, or set type = %q"
	u := g.Update
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"canary", u.Canary > 0}, {"auto_promote", u.AutoPromote}, {"auto_revert", u.AutoRevert},
		{"health_check", u.HealthCheck != ""}, {"min_healthy_time", u.MinHealthyTime != 0},
		{"healthy_deadline", u.HealthyDeadline != 0}, {"progress_deadline", u.ProgressDeadline != 0},
		{"stagger", u.Stagger != 0}, {"max_surge", u.MaxSurge != nil}, {"immediate_access", u.ImmediateAccess},
		{"fail_fast", u.FailFast}, {"no_fallback", u.NoFallback}, {"fall_back_together", u.FallBackTogether},
	} {
		if f.set {
			v.errorf("update."+f.name, advice, jobType, longRunningType)
		}
	}
	if g.Migrate != (MigrateStrategy{}) {
		v.errorf("migrate", "is not valid for batch jobs, because a drain waits for them to finish; remove it")
	}
}

func (v validation) healthTimes(block, check string, minimum, deadline time.Duration) {
	if check != HealthChecks && check != HealthTaskStates && check != HealthManual {
		v.errorf(block+".health_check", "must be %q, %q or %q, got %q",
			HealthChecks, HealthTaskStates, HealthManual, check)
	}
	switch {
	case minimum < 0:
		v.errorf(block+".min_healthy_time", "must not be negative, got %s", minimum)
	case minimum >= deadline:
		v.errorf(block+".min_healthy_time",
			"must be less than healthy_deadline (%s), got %s; otherwise no allocation could become healthy", deadline,
			minimum)
	}
}

func (v validation) rollout(u *UpdateStrategy) {
	if u.ProgressDeadline != 0 && u.HealthyDeadline >= u.ProgressDeadline {
		v.errorf("update.healthy_deadline", "must be less than progress_deadline (%s), got %s; raise "+
			"progress_deadline, or set it to 0 to fail on the first unhealthy allocation", u.ProgressDeadline,
			u.HealthyDeadline)
	}
	if u.AutoPromote && u.Canary == 0 {
		v.errorf("update.auto_promote", "requires canaries; set canary to 1 or more, or remove auto_promote")
	}
	if u.MaxParallel == 0 && (u.Canary > 0 || u.AutoRevert || u.MaxSurge != nil) {
		v.errorf("update.max_parallel", "0 replaces all allocations at the same time and cannot be combined with "+
			"canary, max_surge or auto_revert; set it to 1 or more, or remove those options")
	}
}
