package fleet

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/node"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// taskName is the name of the only task in every job.
const taskName = "task"

// simNode is a node that uses the real protocol to talk to the servers, but reports its allocations as running without
// starting anything.
type simNode struct {
	*node.Link
	identity
	runner
	dialer  peerDialer
	joinErr atomic.Pointer[error]
}

// newSimNode returns the i-th node. Nodes are spread evenly over the servers.
func newSimNode(o simConfig, i int) (*simNode, error) {
	s := &simNode{runner: runner{running: map[string]bool{}, reports: make(chan struct{}, 1), health: o.Plan.Health}}
	s.dialer = newPeerDialer(i)
	row := o.Plan.Node(i)
	s.boot = row.Boot
	order := serverOrder(o, i)
	servers := func() []string { // the leader first
		_, leader := s.Leader()
		others := slices.DeleteFunc(slices.Clone(order), func(addr string) bool { return addr == leader })
		if len(others) == len(order) {
			return others
		}
		return append([]string{leader}, others...)
	}
	p, err := peers.New(s.dialer.dial, s.dialer.dial, row.ID, servers)
	if err != nil {
		return nil, err
	}
	s.Link = node.NewLink(&s.identity, &s.runner, node.LinkConfig{
		NodeID: row.ID, Node: func() *state.Node { return row },
		Servers: servers, PollServers: func() []string { return order }, Peers: p, Logger: hclog.NewNullLogger(),
	})
	return s, nil
}

// serverOrder returns the order in which the i-th node tries the servers.
func serverOrder(o simConfig, i int) []string {
	at := i % len(o.Servers)
	return append(slices.Clone(o.Servers[at:]), o.Servers[:at]...)
}

// identity holds a node's cluster ID and boot counter in memory.
type identity struct {
	mu      sync.Mutex
	cluster string
	boot    uint64
}

// ClusterID returns the cluster's ID, or "" before the node has joined.
func (i *identity) ClusterID() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.cluster
}

// JoinCluster records the cluster's ID.
func (i *identity) JoinCluster(id string) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.cluster = id
	return nil
}

// Boot returns the node's boot counter.
func (i *identity) Boot() uint64 {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.boot
}

// AdoptBoot raises the boot counter to at least boot.
func (i *identity) AdoptBoot(boot uint64) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.boot = max(i.boot, boot)
	return nil
}

// Remember does nothing, because a simulated node never restarts.
func (i *identity) Remember(uint64, uint64, string) error { return nil }

// runner is a node.Runner that reports allocations as running as soon as they are assigned, and as complete as soon as
// they should stop.
type runner struct {
	reports chan struct{}
	health  bool // report running allocations as healthy

	mu       sync.Mutex
	running  map[string]bool     // allocations on the node; false once they have stopped
	pending  []state.AllocReport // reports that have not been acknowledged
	inFlight int                 // number of pending reports in the last batch
	seq      uint64
	acked    int64 // number of acknowledged reports of running allocations
}

var _ node.Runner = (*runner)(nil)

// Found returns the IDs of the allocations on the node.
func (r *runner) Found() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.running))
}

// Obey starts, stops and removes allocations as the servers instruct.
func (r *runner) Obey(o runtime.Orders) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, as := range o.Run {
		if _, exists := r.running[as.Alloc.ID]; !exists {
			r.running[as.Alloc.ID] = true
			r.enqueue(as.Alloc.ID, state.ClientRunning)
		}
	}
	for _, id := range o.Stop {
		if r.running[id] {
			r.running[id] = false
			r.enqueue(id, state.ClientComplete)
		}
	}
	for _, id := range o.Gone {
		delete(r.running, id)
	}
}

// fail marks one running allocation as failed, and reports whether there was one.
func (r *runner) fail() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, running := range r.running {
		if running {
			r.running[id] = false
			r.enqueue(id, state.ClientFailed)
			return true
		}
	}
	return false
}

// enqueue adds a pending report. The caller must hold mu.
func (r *runner) enqueue(id, status string) {
	now := time.Now().UnixNano()
	task := state.TaskState{
		State: state.TaskRunning, Failed: status == state.ClientFailed, StartedAt: now,
		Events: []state.TaskEvent{{Type: runtime.EventStarted, Time: now, Message: "simulated"}},
	}
	if status != state.ClientRunning {
		task.State, task.FinishedAt = state.TaskDead, now
	}
	tasks := map[string]state.TaskState{taskName: task}
	report := state.AllocReport{ID: id, Status: status, Tasks: tasks}
	if r.health && status == state.ClientRunning {
		report.Health = state.HealthHealthy
	}
	r.pending = append(r.pending, report)
	select {
	case r.reports <- struct{}{}:
	default:
	}
}

// Reports returns a channel that receives a value when reports are pending.
func (r *runner) Reports() <-chan struct{} { return r.reports }

// TakeReport returns the next batch of pending reports.
func (r *runner) TakeReport() (seq uint64, reports []state.AllocReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending) == 0 {
		return 0, nil
	}
	r.seq++
	r.inFlight = min(len(r.pending), runtime.MaxReport)
	return r.seq, slices.Clone(r.pending[:r.inFlight])
}

// AckReport discards the reports of the last batch.
func (r *runner) AckReport(seq uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if seq != r.seq {
		return
	}
	for _, a := range r.pending[:r.inFlight] {
		if a.Status == state.ClientRunning {
			r.acked++
		} else {
			delete(r.running, a.ID)
		}
	}
	if r.pending = r.pending[r.inFlight:]; len(r.pending) > 0 {
		select {
		case r.reports <- struct{}{}:
		default:
		}
	}
}

// ReportAll reports all running allocations again, after the cluster was restored from a backup.
func (r *runner) ReportAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, running := range r.running {
		if running {
			r.enqueue(id, state.ClientRunning)
		}
	}
}
