package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// Node is the state of a client at the time of a scrape.
type Node struct {
	*state.Node
	Polled     bool // the node has received its allocations since the agent started
	Ineligible bool
	Tasks      []runtime.TaskStatus
	Samples    map[runtime.TaskID]runtime.Sample // of the running tasks that could be measured
}

// Client registers the metrics of the host and its tasks. dataDir selects the file system to report.
func (r *Registry) Client(dataDir string, read func() Node) {
	hosts, tasks := newEmitter(hostSeries(), nil), newEmitter(taskSeries(), taskLabels())
	nomad := r.nomadClient(dataDir)
	r.MustRegister(collectFunc(func(ch chan<- prometheus.Metric) {
		n, h := read(), readHost(procDir, dataDir)
		hosts.emit(ch, h)
		current := currentTasks(&n, time.Now())
		for i := range current {
			t := &current[i]
			tasks.emit(ch, t, t.Alloc.Namespace, t.Alloc.JobID, t.Alloc.TaskGroup, t.Task.Name, t.Alloc.ID)
		}
		nomad.emit(ch, &n, h, current)
	}))
}

// task is a task whose metrics are served.
type task struct {
	runtime.TaskStatus
	runtime.Sample
	measured bool // Sample is set
	node     *state.NodeResources
	cpu      cpuTimes // cores used recently; set only for Nomad's metrics
}

func (t *task) id() runtime.TaskID { return runtime.TaskID{AllocID: t.Alloc.ID, Task: t.Task.Name} }

// used returns a value of the task's sample.
func (t *task) used(v uint64) float64 { return only(t.measured, float64(v)) }

// reserved returns an amount that the task has reserved.
func (t *task) reserved(v int) float64 { return only(t.State.State != state.TaskDead, float64(v)) }

// failedRetention is how long a failed task keeps its counters, so that a scrape sees their last increase.
const failedRetention = 2 * time.Minute

// currentTasks returns the tasks that have not ended or have failed recently.
func currentTasks(n *Node, now time.Time) []task {
	tasks := make([]task, 0, len(n.Samples))
	for _, status := range n.Tasks {
		failedRecently := status.State.Failed && now.Sub(time.Unix(0, status.State.FinishedAt)) <= failedRetention
		if status.State.State == state.TaskDead && !failedRecently {
			continue
		}
		t := task{TaskStatus: status, node: &n.Resources}
		t.Sample, t.measured = n.Samples[t.id()]
		tasks = append(tasks, t)
	}
	return tasks
}

const mib = 1 << 20

func taskLabels() []string { return []string{"namespace", "job_id", "task_group", "task", "alloc_id"} }

func taskSeries() []series[task] {
	return []series[task]{
		gauge("drover_task_running", "", "1 if the task is running, or 0 if it is waiting to start or has failed.",
			func(t *task) float64 { return Bool(t.State.State == state.TaskRunning) }),
		counter("drover_task_restarts_total", "Restarts of the task in its allocation, including requested ones.",
			func(t *task) float64 { return float64(t.State.Restarts) }),
		counter("drover_task_oom_kills_total",
			"Finished runs of the task in which the kernel killed a process for lack of memory.",
			func(t *task) float64 { return float64(t.OOMKills) }),
		counter("drover_task_cpu_seconds_total", "CPU time used since the task last started.",
			func(t *task) float64 { return t.used(t.CPUNanos) / 1e9 }),
		counter("drover_task_cpu_throttled_seconds_total", "Time for which a hard CPU limit throttled the task.",
			func(t *task) float64 { return t.used(t.ThrottledNanos) / 1e9 }),
		counter("drover_task_cpu_throttled_periods_total", "Periods in which a hard CPU limit throttled the task.",
			func(t *task) float64 { return t.used(t.ThrottledPeriods) }),
		gauge("drover_task_cpu_allocated_cores", "cores", "CPU reserved for the task.", func(t *task) float64 {
			return only(t.node.MHzPerCore > 0, t.reserved(t.Task.Resources.CPUOn(t.node))/float64(t.node.MHzPerCore))
		}),
		gauge("drover_task_memory_used_bytes", "bytes", "Memory in use, excluding reclaimable page cache.",
			func(t *task) float64 { return t.used(t.MemoryBytes) }),
		gauge("drover_task_memory_allocated_bytes", "bytes", "Memory reserved for the task.",
			func(t *task) float64 { return t.reserved(t.Task.Resources.MemoryMB) * mib }),
		gauge("drover_task_memory_limit_bytes", "bytes",
			"Usage at which the kernel kills the task; absent if there is no limit.",
			func(t *task) float64 { return only(t.MemoryLimit > 0, float64(t.MemoryLimit)) }),
		gauge("drover_task_processes", "", "Processes and threads of the task.",
			func(t *task) float64 { return t.used(t.Pids) }),
	}
}
