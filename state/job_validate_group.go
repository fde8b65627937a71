package state

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

func sortedKeys[V any](m map[string]V) []string {
	if len(m) == 0 {
		return nil // most are empty, and looking is work
	}
	return slices.Sorted(maps.Keys(m))
}

// sortErrors makes the order of problems that were found in map order the same everywhere.
func sortErrors(errs []error) {
	slices.SortStableFunc(errs, func(a, b error) int { return cmp.Compare(a.Error(), b.Error()) })
}

func (v validation) taskGroup(g *TaskGroup) {
	v.wideName("name", g.Name, notInGroup)
	v.between("count", g.Count, 0, maxCount, "")
	v.constraints(g.Constraints)
	v.affinities(g.Affinities)
	v.spreads(g.Spreads)
	v.pairs("meta", g.Meta, maxMetaBytes)
	v.networks(g.Networks)
	v.volumes(g.Volumes)
	v.restart(&g.RestartPolicy)
	v.reschedule(&g.ReschedulePolicy)
	v.disk(g)
	v.disconnect(g.Disconnect)
	v.services(g.Services, g)
	v.atMost("task", len(g.Tasks), maxTasks)
	if len(g.Tasks) == 0 {
		v.refuse("task", "there must be at least one")
	}
	seen, leaders := map[string]bool{}, 0
	for i := range g.Tasks[:min(len(g.Tasks), maxTasks)] {
		t := &g.Tasks[i]
		if seen[t.Name] {
			v.refuse("task", "%q is there twice", t.Name)
		}
		seen[t.Name] = true
		if t.Leader {
			leaders++
		}
		validation{errs: v.errs, group: g.Name, task: t.Name}.oneTask(t, g)
	}
	if leaders > 1 {
		v.refuse("task", "at most one can be the leader, %d are", leaders)
	}
	if len(g.Tasks) > 0 && g.MainTask() == nil {
		v.refuse("task", "every task has a lifecycle block; at least one must be a main task, without it")
	}
	v.shutdownDelay(g.ShutdownDelay)
}

func (v validation) networks(networks []Network) {
	v.atMost("network", len(networks), 1)
	for i := range networks[:min(len(networks), 1)] {
		n := &networks[i]
		v.oneOf("network.mode", n.Mode, "", NetworkHost, NetworkBridge, NetworkNone)
		v.dns(n)
		v.allowFrom(n)
		ports := len(n.ReservedPorts) + len(n.DynamicPorts)
		if n.Mode == NetworkNone && ports > 0 {
			v.refuse("network.port", "nothing reaches a port in mode %q; write mode = %q", n.Mode, NetworkBridge)
		}
		v.atMost("network.port", ports, maxPorts)
		if ports > maxPorts {
			return
		}
		labels, static := map[string]bool{}, map[int]bool{}
		for _, p := range slices.Concat(n.ReservedPorts, n.DynamicPorts) {
			v.port(p, labels)
		}
		for _, p := range n.ReservedPorts {
			v.between("network.port."+p.Label+".static", p.Value, 1, 65535, "")
			if static[p.Value] {
				v.refuse("network.port."+p.Label+".static", "port %d is there twice", p.Value)
			}
			static[p.Value] = true
		}
		for _, p := range n.DynamicPorts {
			if p.Value != 0 {
				v.refuse("network.port."+p.Label, "a dynamic port has no number, it has %d", p.Value)
			}
		}
	}
}

func (v validation) port(p Port, labels map[string]bool) {
	v.name("network.port", p.Label)
	if labels[p.Label] {
		v.refuse("network.port", "label %q is there twice", p.Label)
	}
	labels[p.Label] = true
	v.between("network.port."+p.Label+".to", p.To, -1, 65535, "")
	if p.HostNetwork != "" {
		v.name("network.port."+p.Label+".host_network", p.HostNetwork)
	}
}

// dns checks what goes into the resolv.conf and the host name of containers.
func (v validation) dns(n *Network) {
	if n.Hostname != "" && !dnsName(n.Hostname) {
		v.refuse("network.hostname", "%q is not a host name", truncate(n.Hostname, maxNameBytes))
	}
	if n.DNS == nil {
		return
	}
	v.atMost("network.dns.servers", len(n.DNS.Servers), maxNameservers)
	for _, s := range n.DNS.Servers {
		if _, err := netip.ParseAddr(s); err != nil {
			v.refuse("network.dns.servers", "%q is not an IP address", truncate(s, maxNameBytes))
		}
	}
	for field, list := range map[string][]string{"searches": n.DNS.Searches, "options": n.DNS.Options} {
		v.atMost("network.dns."+field, len(list), maxTags)
		for _, s := range list {
			if err := checkText(s); err != nil || s == "" || strings.ContainsAny(s, " \t") {
				v.refuse("network.dns."+field, "%q is not one word", truncate(s, maxNameBytes))
			}
		}
	}
}

// dnsName accepts labels of DNS with dots between them.
func dnsName(name string) bool {
	return len(name) <= maxNameBytes && !slices.ContainsFunc(strings.Split(name, "."), func(label string) bool {
		return label == "" || strings.Trim(label, "-") != label || strings.Trim(label, hostNameBytes) != ""
	})
}

const (
	hostNameBytes  = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-"
	maxNameservers = 3 // that resolvers read
)

func (v validation) restart(p *RestartPolicy) {
	if p.Mode != RestartModeFail && p.Mode != RestartModeDelay {
		v.refuse("restart.mode", "must be %q or %q, is %q", RestartModeFail, RestartModeDelay, p.Mode)
	}
	v.between("restart.attempts", p.Attempts, 0, maxCount, "")
	switch {
	case p.Interval < minInterval:
		v.refuse("restart.interval", "must be at least %s, is %s", minInterval, p.Interval)
	case p.Delay < 0:
		v.refuse("restart.delay", "must not be negative, is %s", p.Delay)
	case p.Attempts > 0 && p.Delay > p.Interval/time.Duration(p.Attempts):
		v.refuse("restart", "%d attempts with a delay of %s do not fit into an interval of %s",
			p.Attempts, p.Delay, p.Interval)
	}
}

func (v validation) reschedule(p *ReschedulePolicy) {
	v.between("reschedule.attempts", p.Attempts, 0, maxCount, "")
	if p.Attempts > 0 && p.Unlimited {
		v.refuse("reschedule", "attempts and unlimited exclude each other")
	}
	if p.Attempts <= 0 && !p.Unlimited { // never rescheduled: the rest has no meaning
		return
	}
	if p.Attempts > 0 && p.Interval < minReschedule {
		v.refuse("reschedule.interval", "attempts are counted in an interval of at least %s, such as 1h; it is %s",
			minReschedule, p.Interval)
	}
	if p.Delay < minInterval {
		v.refuse("reschedule.delay", "must be at least %s, is %s", minInterval, p.Delay)
	}
	switch p.DelayFunction {
	case DelayConstant:
	case DelayExponential, DelayFibonacci:
		if p.MaxDelay < p.Delay {
			v.refuse("reschedule.max_delay", "must be at least the delay of %s, is %s", p.Delay, p.MaxDelay)
		}
	default:
		v.refuse("reschedule.delay_function", "must be %q, %q or %q, is %q",
			DelayConstant, DelayExponential, DelayFibonacci, p.DelayFunction)
	}
}

func (v validation) oneTask(t *Task, g *TaskGroup) {
	if err := checkTaskName(t.Name); err != nil {
		v.refuse("name", "%v", err)
	}
	if t.Name == "alloc" {
		v.refuse("name", `must not be "alloc", the directory that the tasks share`)
	}
	v.name("driver", t.Driver)
	if err := checkText(t.User); err != nil {
		v.refuse("user", "%v", err)
	}
	v.config(t.Config)
	v.pairs("env", t.Env, maxEnvBytes)
	v.pairs("meta", t.Meta, maxMetaBytes)
	v.constraints(t.Constraints)
	v.affinities(t.Affinities)
	v.resources(&t.Resources)
	v.restart(&t.RestartPolicy)
	v.logs(&t.LogConfig, g.EphemeralDisk.SizeMB)
	v.artifacts(t.Artifacts)
	v.templates(t.Templates)
	v.volumeMounts(t.VolumeMounts, g)
	v.services(t.Services, g)
	v.lifecycle(t)
	v.shutdownDelay(t.ShutdownDelay)
	if t.KillTimeout < 0 {
		v.refuse("kill_timeout", "must not be negative, is %s", t.KillTimeout)
	}
	if t.KillSignal != "" && !KnownSignal(t.KillSignal) {
		v.refuse("kill_signal", "%q is not a signal; write SIGTERM, SIGINT, SIGUSR1 …", t.KillSignal)
	}
}

func (v validation) logs(l *LogConfig, diskMB int) {
	if l.Disabled {
		return
	}
	v.between("logs.max_files", l.MaxFiles, 1, maxCount, "")
	v.between("logs.max_file_size", l.MaxFileSizeMB, 1, maxAmount/maxTasks, " MiB")
	if keep := l.MaxFiles * l.MaxFileSizeMB; l.MaxFiles > 0 && l.MaxFileSizeMB > 0 && keep >= diskMB {
		v.refuse("logs", "%d files of %d MiB do not fit into an ephemeral_disk of %d MiB",
			l.MaxFiles, l.MaxFileSizeMB, diskMB)
	}
}

// KnownSignal reports whether name, such as "SIGTERM", is a signal that a task may ask for.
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

// isRealTime accepts the signals without names of their own, such as RTMIN+3, by which systemd halts.
func isRealTime(short, base, sign string, limit int) bool {
	rest, ok := strings.CutPrefix(short, base)
	n, err := strconv.Atoi(strings.TrimPrefix(rest, sign))
	return ok && (rest == "" || err == nil && n >= 1 && n <= limit && rest == sign+strconv.Itoa(n))
}

// updates checks how a group's allocations are replaced and moved.
func (v validation) updates(jobType string, g *TaskGroup) {
	u, m := &g.Update, &g.Migrate
	v.between("update.max_parallel", u.MaxParallel, 0, maxCount, "")
	v.between("update.canary", u.Canary, 0, maxCount, "")
	v.between("migrate.max_parallel", m.MaxParallel, 0, maxCount, "")
	if u.MaxSurge != nil {
		v.between("update.max_surge", *u.MaxSurge, 0, maxCount, "")
	}
	if u.Stagger < 0 {
		v.refuse("update.stagger", "must not be negative, is %s", u.Stagger)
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
		v.refuse("migrate.health_check", "must be %q or %q: nobody is asked while a node is emptied", HealthChecks,
			HealthTaskStates)
	}
}

// batchUpdates refuses what would be ignored.
func (v validation) batchUpdates(jobType string, g *TaskGroup) {
	lasting := map[string]string{JobTypeBatch: JobTypeService, JobTypeSysBatch: JobTypeSystem}[jobType]
	const instead = "a %s job is not rolled out, it runs again; remove it, or set type = %q"
	u := g.Update
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"canary", u.Canary > 0}, {"auto_promote", u.AutoPromote}, {"auto_revert", u.AutoRevert},
		{"health_check", u.HealthCheck != ""}, {"min_healthy_time", u.MinHealthyTime != 0},
		{"healthy_deadline", u.HealthyDeadline != 0}, {"progress_deadline", u.ProgressDeadline != 0},
		{"stagger", u.Stagger != 0}, {"max_surge", u.MaxSurge != nil},
	} {
		if f.set {
			v.refuse("update."+f.name, instead, jobType, lasting)
		}
	}
	if g.Migrate != (MigrateStrategy{}) {
		v.refuse("migrate", "a node that is emptied waits for batch allocations to end; remove it")
	}
}

func (v validation) healthTimes(block, check string, minimum, deadline time.Duration) {
	if check != HealthChecks && check != HealthTaskStates && check != HealthManual {
		v.refuse(block+".health_check", "must be %q, %q or %q, is %q",
			HealthChecks, HealthTaskStates, HealthManual, check)
	}
	switch {
	case minimum < 0:
		v.refuse(block+".min_healthy_time", "must not be negative, is %s", minimum)
	case minimum >= deadline:
		v.refuse(block+".min_healthy_time", "must be less than healthy_deadline, which is %s, is %s; otherwise no "+
			"allocation could become healthy", deadline, minimum)
	}
}

func (v validation) rollout(u *UpdateStrategy) {
	if u.ProgressDeadline != 0 && u.HealthyDeadline >= u.ProgressDeadline {
		v.refuse("update.healthy_deadline", "must be less than progress_deadline, which is %s, is %s; raise "+
			"progress_deadline, or set it to 0 to fail with the first unhealthy allocation", u.ProgressDeadline,
			u.HealthyDeadline)
	}
	if u.AutoPromote && u.Canary == 0 {
		v.refuse("update.auto_promote", "there are no canaries to promote; set canary to 1 or more, or remove it")
	}
	if u.MaxParallel == 0 && (u.Canary > 0 || u.AutoRevert || u.MaxSurge != nil) {
		v.refuse("update.max_parallel", "0 replaces all allocations at once, without canaries, max_surge and "+
			"auto_revert; set it to 1 or more, or remove those")
	}
}
