package metrics

import (
	"cmp"
	"os"
	goruntime "runtime"
	runtimemetrics "runtime/metrics"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/drover-io/drover/state"
)

// AddNomadNames makes the registry serve metrics with Nomad's names, labels and units too. It must be called before
// Leader and Client.
func (r *Registry) AddNomadNames() {
	name, _ := os.Hostname() // the label only has to be present
	r.nomadHost = cmp.Or(name, "localhost")
	agents := newEmitter(nomadAgentSeries(), nomadHostLabel())
	r.MustRegister(collectFunc(func(ch chan<- prometheus.Metric) { agents.emit(ch, &struct{}{}, r.nomadHost) }))
}

func nomadHostLabel() []string { return []string{"host"} }

func nomadAgentSeries() []series[struct{}] {
	read := func(name string) func(*struct{}) float64 {
		return func(*struct{}) float64 {
			samples := []runtimemetrics.Sample{{Name: name}}
			runtimemetrics.Read(samples)
			return float64(samples[0].Value.Uint64())
		}
	}
	return []series[struct{}]{
		gauge("nomad_runtime_num_goroutines", "", "Goroutines of the agent.",
			func(*struct{}) float64 { return float64(goruntime.NumGoroutine()) }),
		gauge("nomad_runtime_alloc_bytes", "bytes", "Size of the agent's heap objects.",
			read("/memory/classes/heap/objects:bytes")),
		gauge("nomad_runtime_sys_bytes", "bytes", "Memory that the agent has obtained from the kernel.",
			read("/memory/classes/total:bytes")),
		gauge("nomad_runtime_heap_objects", "", "Objects on the agent's heap.", read("/gc/heap/objects:objects")),
		gauge("nomad_runtime_total_gc_runs", "", "Garbage collections of the agent.",
			read("/gc/cycles/total:gc-cycles")),
	}
}

// launchLabels returns the values of Nomad's labels parent_id, periodic_id and dispatch_id.
func launchLabels(j *state.Job) (parent, periodic, dispatch string) {
	if j.ParentID == "" {
		return "", "", ""
	}
	if id, ok := strings.CutPrefix(j.ID, j.ParentID+"/periodic-"); ok {
		return j.ParentID, id, ""
	}
	_, dispatch, _ = strings.Cut(strings.TrimPrefix(j.ID, j.ParentID), "/dispatch-")
	return j.ParentID, "", dispatch
}

func nomadGroupLabels() []string {
	return []string{"host", "namespace", "job", "task_group", "parent_id", "periodic_id", "dispatch_id"}
}

func nomadGroupSeries() []series[group] {
	count := func(status, help string, n func(*group) int) series[group] {
		return gauge("nomad_nomad_job_summary_"+status, "", help, func(g *group) float64 { return float64(n(g)) })
	}
	return []series[group]{
		count("queued", "Allocations that cannot be placed.", func(g *group) int { return g.Queued }),
		count("starting", "Allocations that are not running yet.", func(g *group) int { return g.Starting }),
		count("running", "Running allocations.", func(g *group) int { return g.Running }),
		count("complete", "Completed allocations that are still listed.", func(g *group) int { return g.Complete }),
		count("failed", "Failed allocations that are still listed.", func(g *group) int { return g.Failed }),
		count("lost", "Allocations on nodes that are down.", func(g *group) int { return g.Lost }),
		count("unknown", "Allocations on disconnected nodes.", func(g *group) int { return g.Unknown }),
	}
}

// jobTotals counts the jobs, nodes and servers of the cluster.
type jobTotals struct {
	pending, running, dead, blocked int
	readyNodes                      int
	raft                            Raft
}

func (t *jobTotals) add(j *state.Job, status string) {
	switch status {
	case state.JobStatusPending:
		t.pending++
	case state.JobStatusRunning:
		t.running++
	case state.JobStatusDead:
		t.dead++
	}
	if j.Blocked != nil && !j.Stop {
		t.blocked++
	}
}

func nomadClusterSeries() []series[jobTotals] {
	return []series[jobTotals]{
		gauge("nomad_nomad_job_status_pending", "", "Pending jobs.",
			func(t *jobTotals) float64 { return float64(t.pending) }),
		gauge("nomad_nomad_job_status_running", "", "Running jobs.",
			func(t *jobTotals) float64 { return float64(t.running) }),
		gauge("nomad_nomad_job_status_dead", "", "Dead jobs.", func(t *jobTotals) float64 { return float64(t.dead) }),
		gauge("nomad_nomad_blocked_evals_total_blocked", "", "Jobs with allocations that cannot be placed.",
			func(t *jobTotals) float64 { return float64(t.blocked) }),
		gauge("nomad_nomad_heartbeat_active", "", "Nodes that are ready.",
			func(t *jobTotals) float64 { return float64(t.readyNodes) }),
		gauge("nomad_raft_peers", "", "Servers in the Raft configuration.",
			func(t *jobTotals) float64 { return float64(t.raft.Servers) }),
		gauge("nomad_nomad_autopilot_healthy", "", "1 if all servers respond to the leader, otherwise 0.",
			func(t *jobTotals) float64 { return Bool(t.raft.Responding == t.raft.Servers) }),
		gauge("nomad_nomad_autopilot_failure_tolerance", "", "Further servers that can fail without losing quorum.",
			func(t *jobTotals) float64 { return float64(max(0, t.raft.RespondingVoters-t.raft.Voters/2-1)) }),
	}
}

// nomadLeader emits the metrics that Nomad's leader has. A nil *nomadLeader emits nothing.
type nomadLeader struct {
	host   string
	groups *emitter[group]
	totals *emitter[jobTotals]
}

func (r *Registry) nomadLeader() *nomadLeader {
	if r.nomadHost == "" {
		return nil
	}
	return &nomadLeader{r.nomadHost, newEmitter(nomadGroupSeries(), nomadGroupLabels()),
		newEmitter(nomadClusterSeries(), nomadHostLabel())}
}

func (l *nomadLeader) emitGroup(ch chan<- prometheus.Metric, j *state.Job, name string, g *group) {
	if l == nil {
		return
	}
	parent, periodic, dispatch := launchLabels(j)
	l.groups.emit(ch, g, l.host, j.Namespace, j.ID, name, parent, periodic, dispatch)
}

func (l *nomadLeader) emitTotals(ch chan<- prometheus.Metric, snap *state.Snapshot, t *jobTotals) {
	if l == nil {
		return
	}
	for n := range snap.PresentNodes() {
		if n.Status == state.NodeStatusReady {
			t.readyNodes++
		}
	}
	l.totals.emit(ch, t, l.host)
}
