package metrics

import (
	"cmp"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/procfs"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// nomadClient emits the metrics that Nomad's clients have. A nil *nomadClient emits nothing.
type nomadClient struct {
	host, dataDir string
	nodes         *emitter[nodeTotals]
	cores         *emitter[core]
	disks         *emitter[disk]
	tasks         *emitter[task]
	coreMeter     cpuMeter[int64]
	taskMeter     cpuMeter[runtime.TaskID]
}

func (r *Registry) nomadClient(dataDir string) *nomadClient {
	if r.nomadHost == "" {
		return nil
	}
	return &nomadClient{host: r.nomadHost, dataDir: dataDir,
		nodes: newEmitter(nomadNodeSeries(), nomadNodeLabels()),
		cores: newEmitter(nomadCoreSeries(), nomadNodeLabels("cpu")),
		disks: newEmitter(nomadDiskSeries(), nomadNodeLabels("disk")),
		tasks: newEmitter(nomadTaskSeries(), nomadTaskLabels()),
	}
}

func nomadNodeLabels(more ...string) []string {
	return append([]string{"host", "datacenter", "node_id", "node_class", "node_pool", "node_status",
		"node_scheduling_eligibility"}, more...)
}

func nomadTaskLabels() []string {
	return []string{"host", "namespace", "job", "task_group", "task", "alloc_id", "parent_id", "periodic_id",
		"dispatch_id"}
}

func (c *nomadClient) emit(ch chan<- prometheus.Metric, n *Node, h *host, tasks []task) {
	if c == nil {
		return
	}
	status, eligibility := state.NodeStatusInit, state.NodeEligible
	if n.Polled {
		status = state.NodeStatusReady
	}
	if n.Ineligible {
		eligibility = state.NodeIneligible
	}
	labels := func(more ...string) []string {
		return append([]string{c.host, n.Datacenter, n.ID, cmp.Or(n.NodeClass, "none"), n.NodePool, status,
			eligibility}, more...)
	}
	c.nodes.emit(ch, totalsOf(n, h), labels()...)
	for id, rate := range c.coreMeter.rates(coreReadings(h)) {
		c.cores.emit(ch, &core{rate, float64(n.Resources.MHzPerCore), busySeconds(h.stat.CPU[id])},
			labels("cpu"+strconv.FormatInt(id, 10))...)
	}
	mounts, _ := procfs.GetMounts() // without them there are no series
	for _, d := range readDisks(mounts, c.dataDir) {
		c.disks.emit(ch, &d, labels(d.device)...)
	}
	rates := c.taskMeter.rates(taskReadings(tasks, time.Now()))
	for i := range tasks {
		t := &tasks[i]
		t.cpu = rates[t.id()]
		parent, periodic, dispatch := launchLabels(t.Job)
		c.tasks.emit(ch, t, c.host, t.Alloc.Namespace, cmp.Or(t.Job.Name, t.Job.ID), t.Alloc.TaskGroup, t.Task.Name,
			t.Alloc.ID, parent, periodic, dispatch)
	}
}

func coreReadings(h *host) map[int64]cpuReading {
	readings := map[int64]cpuReading{}
	for id, s := range h.stat.CPU {
		busy, idle := busySeconds(s), s.Idle+s.Iowait
		readings[id] = cpuReading{cpuTimes: cpuTimes{busy, s.User, s.System, idle}, elapsed: busy + idle}
	}
	return readings
}

func taskReadings(tasks []task, now time.Time) map[runtime.TaskID]cpuReading {
	readings := make(map[runtime.TaskID]cpuReading, len(tasks))
	for i := range tasks {
		if t := &tasks[i]; t.measured {
			total, system := float64(t.CPUNanos)/1e9, float64(t.SystemNanos)/1e9
			readings[t.id()] = cpuReading{cpuTimes{total: total, user: total - system, system: system},
				t.State.StartedAt, now.Sub(time.Unix(0, t.State.StartedAt)).Seconds()}
		}
	}
	return readings
}

// nodeTotals sums up the allocations of a node.
type nodeTotals struct {
	*host
	offered                    *state.NodeResources
	cpu, memory, maxMemory     int // of the allocations that have not ended
	disk                       int
	pending, running, terminal int            // allocations
	tasks                      map[string]int // by state
}

func totalsOf(n *Node, h *host) *nodeTotals {
	t := &nodeTotals{host: h, offered: &n.Resources, tasks: map[string]int{}}
	states := map[*state.Alloc]string{} // the state of the most active task
	for i := range n.Tasks {
		a, s := n.Tasks[i].Alloc, n.Tasks[i].State.State
		t.tasks[s]++
		if states[a] == "" || states[a] == state.TaskDead || s == state.TaskRunning {
			states[a] = s
		}
	}
	for a, s := range states {
		switch s {
		case state.TaskDead:
			t.terminal++
			continue
		case state.TaskRunning:
			t.running++
		default:
			t.pending++
		}
		t.cpu += a.Resources.CPU
		t.memory += a.Resources.MemoryMB
		t.maxMemory += max(a.Resources.MemoryMB, a.Resources.MemoryMaxMB)
		t.disk += a.Resources.DiskMB
	}
	return t
}

func nomadNodeSeries() []series[nodeTotals] {
	type totals = nodeTotals
	count := func(name, unit, help string, n func(*totals) int) series[totals] {
		return gauge("nomad_client_"+name, unit, help, func(t *totals) float64 { return float64(n(t)) })
	}
	tasks := func(s string) series[totals] {
		return count("tasks_"+s, "", "Tasks that are "+s+".", func(t *totals) int { return t.tasks[s] })
	}
	return []series[totals]{
		count("allocated_cpu", "MHz", "CPU of the allocations.", func(t *totals) int { return t.cpu }),
		count("allocated_memory", "MiB", "Memory of the allocations.", func(t *totals) int { return t.memory }),
		count("allocated_max_memory", "MiB", "Memory limits of the allocations.",
			func(t *totals) int { return t.maxMemory }),
		count("allocated_disk", "MiB", "Disk space of the allocations.", func(t *totals) int { return t.disk }),
		count("unallocated_cpu", "MHz", "CPU left for allocations.",
			func(t *totals) int { return t.offered.CPU - t.cpu }),
		count("unallocated_memory", "MiB", "Memory left for allocations.",
			func(t *totals) int { return t.offered.MemoryMB - t.memory }),
		count("unallocated_disk", "MiB", "Disk space left for allocations.",
			func(t *totals) int { return t.offered.DiskMB - t.disk }),
		count("allocations_pending", "", "Allocations whose tasks are waiting to start.",
			func(t *totals) int { return t.pending }),
		count("allocations_running", "", "Allocations with running tasks.", func(t *totals) int { return t.running }),
		count("allocations_terminal", "", "Allocations that have ended and are still on the node.",
			func(t *totals) int { return t.terminal }),
		tasks(state.TaskPending), tasks(state.TaskRunning), tasks(state.TaskDead),
		gauge("nomad_client_host_memory_total", "bytes", "Memory of the machine.",
			func(t *totals) float64 { return optional(t.host.memory.MemTotalBytes) }),
		gauge("nomad_client_host_memory_available", "bytes", "Memory that is free or can be reclaimed.",
			func(t *totals) float64 { return optional(t.host.memory.MemAvailableBytes) }),
		gauge("nomad_client_host_memory_free", "bytes", "Memory that is free.",
			func(t *totals) float64 { return optional(t.host.memory.MemFreeBytes) }),
		gauge("nomad_client_host_memory_used", "bytes", "Memory that is neither free nor a cache.",
			func(t *totals) float64 {
				m := &t.host.memory
				return optional(m.MemTotalBytes) - optional(m.MemFreeBytes) - optional(m.BuffersBytes) -
					optional(m.CachedBytes) - optional(m.SReclaimableBytes)
			}),
		gauge("nomad_client_uptime", "seconds", "Time since the machine booted.", (*totals).uptime),
	}
}

// core is the recent utilization of a CPU core.
type core struct {
	cpuTimes
	mhz         float64
	busySeconds float64 // since the machine booted
}

func nomadCoreSeries() []series[core] {
	percent := func(name, help string, share func(*core) float64) series[core] {
		return gauge("nomad_client_host_cpu_"+name, "percent", help, func(c *core) float64 { return 100 * share(c) })
	}
	return []series[core]{
		percent("total_percent", "Time that the core was busy.", func(c *core) float64 { return c.total }),
		percent("total", "The same, under its older name.", func(c *core) float64 { return c.total }),
		percent("user", "Time in user space.", func(c *core) float64 { return c.user }),
		percent("system", "Time in the kernel.", func(c *core) float64 { return c.system }),
		percent("idle", "Time that the core was idle.", func(c *core) float64 { return c.idle }),
		gauge("nomad_client_host_cpu_total_ticks", "MHz", "Utilization of the core.",
			func(c *core) float64 { return c.total * c.mhz }),
		counter("nomad_client_host_cpu_total_ticks_count", "Busy time in seconds, multiplied by the core's MHz.",
			func(c *core) float64 { return c.busySeconds * c.mhz }),
	}
}

func nomadDiskSeries() []series[disk] {
	return []series[disk]{
		gauge("nomad_client_host_disk_size", "bytes", "Size of the file system.",
			func(d *disk) float64 { return d.size }),
		gauge("nomad_client_host_disk_used", "bytes", "Space in use.", func(d *disk) float64 { return d.used }),
		gauge("nomad_client_host_disk_available", "bytes", "Space that can still be used.",
			func(d *disk) float64 { return d.available }),
		gauge("nomad_client_host_disk_used_percent", "percent", "Space in use, without the part reserved for root.",
			func(d *disk) float64 { return 100 * d.used / max(d.used+d.available, 1) }),
		gauge("nomad_client_host_disk_inodes_percent", "percent", "Inodes in use.",
			func(d *disk) float64 { return 100 * d.inodesUsed / max(d.inodes, 1) }),
	}
}

func nomadTaskSeries() []series[task] {
	const prefix = "nomad_client_allocs_"
	percent := func(name, help string, cores func(*task) float64) series[task] {
		return gauge(prefix+name, "percent", help, func(t *task) float64 { return only(t.measured, 100*cores(t)) })
	}
	return []series[task]{
		percent("cpu_total_percent", "CPU usage, at 100 for each core.", func(t *task) float64 { return t.cpu.total }),
		percent("cpu_user", "The part in user space.", func(t *task) float64 { return t.cpu.user }),
		percent("cpu_system", "The part in the kernel.", func(t *task) float64 { return t.cpu.system }),
		gauge(prefix+"cpu_total_ticks", "MHz", "CPU usage.",
			func(t *task) float64 { return only(t.measured, t.cpu.total*float64(t.node.MHzPerCore)) }),
		counter(prefix+"cpu_total_ticks_count", "CPU time in seconds, multiplied by the MHz of a core.",
			func(t *task) float64 { return t.used(t.CPUNanos) / 1e9 * float64(t.node.MHzPerCore) }),
		gauge(prefix+"cpu_allocated", "MHz", "CPU reserved for the task.",
			func(t *task) float64 { return t.reserved(t.Task.Resources.CPUOn(t.node)) }),
		gauge(prefix+"cpu_throttled_periods", "", "Periods in which the task was throttled since it started.",
			func(t *task) float64 { return t.used(t.ThrottledPeriods) }),
		gauge(prefix+"cpu_throttled_time", "nanoseconds", "Time for which the task was throttled since it started.",
			func(t *task) float64 { return t.used(t.ThrottledNanos) }),
		gauge(prefix+"memory_usage", "bytes", "Memory in use, excluding reclaimable page cache.",
			func(t *task) float64 { return t.used(t.MemoryBytes) }),
		gauge(prefix+"memory_rss", "bytes", "Anonymous memory.", func(t *task) float64 { return t.used(t.MemoryRSS) }),
		gauge(prefix+"memory_cache", "bytes", "Page cache.", func(t *task) float64 { return t.used(t.MemoryCache) }),
		gauge(prefix+"memory_allocated", "bytes", "Memory reserved for the task.",
			func(t *task) float64 { return t.reserved(t.Task.Resources.MemoryMB) * mib }),
		gauge(prefix+"memory_max_allocated", "bytes", "The task's memory_max; absent if it has none.",
			func(t *task) float64 {
				return only(t.Task.Resources.MemoryMaxMB > 0, t.reserved(t.Task.Resources.MemoryMaxMB)*mib)
			}),
		counter(prefix+"running", "Starts of the task; absent unless it is running.",
			func(t *task) float64 { return only(t.State.State == state.TaskRunning, float64(t.State.Restarts+1)) }),
		counter(prefix+"failed", "1 if the task has failed and is not restarted, otherwise 0.",
			func(t *task) float64 { return Bool(t.State.Failed) }),
		counter(prefix+"restart", "Restarts of the task.", func(t *task) float64 { return float64(t.State.Restarts) }),
		counter(prefix+"oom_killed", "Runs of the task with an OOM kill.",
			func(t *task) float64 { return float64(t.OOMKills) }),
	}
}
