package runtime

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// keepHostIPs gives the ports of row, which must be a private copy, their recorded addresses. Only movePorts changes
// those, because an order may be older than the node's address.
func (r *record) keepHostIPs(row *state.Alloc) *state.Alloc {
	if r.Alloc == nil {
		return row
	}

	row.Ports = slices.Clone(row.Ports)
	for _, own := range r.Alloc.Ports {
		if i := slices.IndexFunc(row.Ports, func(p state.AllocPort) bool { return p.Label == own.Label }); i >= 0 {
			row.Ports[i].HostIP = own.HostIP
		}
	}
	return row
}

// MovePorts moves the ports of allocations to the addresses of n. The servers must have moved them already, because
// other nodes isolate a port only at the address that the servers know.
func (r *Runner) MovePorts(n *state.Node) {
	if r.registered.Swap(n) == n {
		return
	}
	for _, a := range r.nonStoppingAllocs() {
		a.wake()
	}
}

// movePorts updates the record if the node has another address for one of the ports, and reports whether a task was set
// up with the former one. Such tasks then restart, except those of batch jobs, which would repeat their work.
func (a *alloc) movePorts() (inUse bool) {
	rec, n := a.record(), a.r.registered.Load()
	if n == nil {
		return false
	}
	moved := rec.Alloc.WithAddressesOf(n, rec.group())
	if moved == rec.Alloc || moved.WithAddressesOf(a.r.cfg.Node(), rec.group()) != moved { // n is about to be replaced
		return false
	}

	spared := state.RunsToEnd(moved.JobType)
	a.saveBestEffort(func(rec *record) {
		before := rec.Alloc // another goroutine may have moved them by now
		rec.Alloc = before.WithAddressesOf(n, rec.group())
		for name, t := range rec.Tasks {
			if rec.Alloc != before && isSetUp(t) {
				inUse = true
				rec.setTask(name, func(t *taskRecord) { t.Moved = !spared })
			}
		}
	})

	if spared && inUse {
		a.emitEvent("", state.TaskEventWarning,
			"the ports have moved to the node's new address; running tasks keep the former one in their environment")
	}
	return inUse
}

// watchMove marks a running task that has a former address as outdated, once it could start again.
func (t *task) watchMove(ctx context.Context) {
	for changed := t.a.recordChanged.wait(); !t.record().Moved; changed = t.a.recordChanged.wait() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	select {
	case <-t.a.confirmed: // the check may need the servers
	case <-ctx.Done():
		return
	}

	for t.a.checkRestart(ctx, []*task{t}) != nil {
		if pause.For(ctx, restartRecheck) != nil {
			return
		}
	}
	t.a.saveBestEffort(t.change(func(tr *taskRecord) { tr.Outdated = true }))
	t.a.wake()
}

// portMover moves the ports of running tasks.
type portMover struct {
	a          *alloc
	cancel     context.CancelFunc // ends publishing; nil if it never began
	publishing sync.WaitGroup
}

// apply forwards moved ports from their new addresses in the background, as the start of a task would.
func (m *portMover) apply(ctx context.Context) {
	if !m.a.movePorts() {
		return
	}

	m.stop()
	ctx, m.cancel = context.WithCancel(ctx)
	m.publishing.Go(func() {
		m.a.retry(ctx, "cannot publish the ports at the node's new address", func(ctx context.Context) error {
			return m.a.ensureShared(ctx, m.a.steps(m.a.record()))
		})
	})
}

func (m *portMover) stop() {
	if m.cancel != nil {
		m.cancel()
	}
	m.publishing.Wait()
}

func isSetUp(t taskRecord) bool { return t.Phase == phaseStarting || t.Phase == phaseRunning }

// checkNodeAddress marks the tasks as moved that were started with a former address of the node, other than through
// a port. That address changes only when the agent starts. Batch tasks are spared, because they would lose their work.
func (a *alloc) checkNodeAddress() {
	rec := a.record()
	if !a.restored || state.RunsToEnd(rec.Alloc.JobType) {
		return
	}

	ip := a.r.cfg.Node().HostIP
	for name, t := range rec.Tasks {
		if !isSetUp(t) || t.NodeIP == ip {
			continue
		}

		moved := t.NodeIP != "" && a.getsAddress(name, ip)
		a.saveBestEffort(func(rec *record) {
			rec.setTask(name, func(current *taskRecord) {
				if current.Runs == t.Runs {
					current.NodeIP, current.Moved = ip, current.Moved || moved
				}
			})
		})
	}
}

// getsAddress reports whether a new run of a task would have the address in its environment or configuration.
func (a *alloc) getsAddress(task, ip string) bool {
	spec, err := a.spec(task)
	if err != nil {
		a.log.Warn("a task keeps the node's former address, because it could not start again", "task", task,
			"error", err)
		return false
	}

	env := maps.Clone(spec.Env)
	if !strings.Contains(fmt.Sprint(spec.Config), "_ALLOC_IP") { // all tasks get these, and few use them
		delete(env, "NOMAD_ALLOC_IP")
		delete(env, "DROVER_ALLOC_IP")
	}

	whole := regexp.MustCompile(`\b` + regexp.QuoteMeta(ip) + `\b`)
	return spec.NodeAddress == ip || whole.MatchString(fmt.Sprint(env, spec.Config))
}
