package runtime

import (
	"cmp"
	"context"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/runtime/internal/host"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	// quietStart is how long the probes of a pending check fail before that is reported. Most tasks need a moment to
	// start, and each report is a Raft log entry.
	quietStart = 2500 * time.Millisecond
	// listTimeout limits how long listing a task's processes delays a probe.
	listTimeout = time.Second
)

// diagnosisInterval returns how often a check that has been failing for some time is diagnosed and reported.
func diagnosisInterval(failingFor time.Duration) time.Duration {
	return min(max(failingFor/10, 500*time.Millisecond), 30*time.Second)
}

// diagnosis says why the connection or the request of a check was refused. It is zero for other results.
type diagnosis struct {
	cause cause.Code
	text  string
}

// diagnosingProbe adds to a refused connection where the tasks listen. It runs one probe at a time.
type diagnosingProbe struct {
	a           *alloc
	task        string // as in state.GroupCheck
	probe       Probe
	refused     atomic.Pointer[netip.AddrPort] // set by the probe
	slow        atomic.Bool                    // likewise
	clientError atomic.Bool                    // likewise

	refusedSince time.Time // zero unless the last probe was refused
	listedAt     time.Time
	tasks        []host.Listeners // nil if unknown
}

func (a *alloc) newProbe(rec *record, def state.GroupCheck) *diagnosingProbe {
	p := &diagnosingProbe{a: a, task: def.Task}
	in := a.stepInput(rec)
	in.Refused = func(addr netip.AddrPort) { p.refused.Store(&addr) }
	in.Slow = func() { p.slow.Store(true) }
	in.ClientError = func() { p.clientError.Store(true) }
	if def.Probe != nil {
		in.Expand = a.expandWithSecrets
	}
	p.probe = a.r.cfg.Probe(in, def)
	return p
}

// run lists the sockets before it probes, so that a socket that opens in between is not blamed for the refusal.
func (p *diagnosingProbe) run(ctx context.Context) (status, output string, d diagnosis) {
	if !p.refusedSince.IsZero() && time.Since(p.listedAt) >= diagnosisInterval(time.Since(p.refusedSince)) {
		p.tasks, p.listedAt = p.a.listeners(ctx, p.task), time.Now()
	}

	status, output = p.probe(ctx)
	switch target := p.refused.Swap(nil); {
	case target == nil || status != state.CheckCritical:
		p.refusedSince, p.tasks = time.Time{}, nil
	case p.refusedSince.IsZero():
		p.refusedSince, p.listedAt = time.Now(), time.Now()
	case p.tasks != nil:
		d.cause, d.text = host.ExplainRefusal(*target, p.tasks, p.a.record().checkedPorts())
	}

	if d.cause != "" {
		output += "; " + d.text
	}
	if p.clientError.Swap(false) {
		d.cause = cause.CheckClientError
	}
	return status, output, d
}

// portExposer is implemented by drivers whose images declare the TCP ports that they serve.
type portExposer interface {
	ExposedPorts(ctx context.Context, id TaskID) ([]uint16, error)
}

// listeners returns where a task listens, or all running tasks if name is empty. It returns nil if that is unknown.
func (a *alloc) listeners(ctx context.Context, name string) (tasks []host.Listeners) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()

	rec := a.record()
	for _, t := range rec.group().Tasks {
		selected := name == "" || t.Name == name
		if !selected || rec.Tasks[t.Name].Phase != phaseRunning {
			continue
		}
		driver, ok := a.r.cfg.Drivers[CanonicalDriver(t.Driver)].(ProcessLister)
		if !ok {
			return nil
		}

		found := host.Listeners{Main: t.Hook() == ""}
		pids, err := driver.Processes(ctx, TaskID{AllocID: a.id, Task: t.Name})
		if err == nil {
			found.Addrs, err = host.ListenersOf(pids)
		}
		if images, ok := driver.(portExposer); ok && err == nil {
			found.Exposed, err = images.ExposedPorts(ctx, TaskID{AllocID: a.id, Task: t.Name})
		}
		if err != nil {
			a.log.Debug("cannot list the sockets of a task", "task", t.Name, "error", err)
			return nil
		}
		tasks = append(tasks, found)
	}
	return tasks
}

// checkedPorts returns the ports that the group's checks probe, as its tasks see them.
func (r *record) checkedPorts() (ports []int) {
	for _, c := range r.group().Checks() {
		if n, err := strconv.Atoi(c.Port); err == nil {
			ports = append(ports, n)
		}
		for _, p := range r.Alloc.Ports {
			if p.Label == c.Port {
				ports = append(ports, p.To)
			}
		}
	}
	return ports
}

// checkFailure is what the servers are told about the failing probes of a check that is pending or critical. Unlike the
// status, it does not wait for the check's thresholds.
type checkFailure struct {
	diagnosis
	output            string
	since, reportedAt time.Time
}

// updateFailure applies the last probe to c.failure, and reports whether it changed. Only a new diagnosis replaces a
// failure, because the output may differ with every probe.
func (c *activeCheck) updateFailure(now time.Time) bool {
	old, status := c.failure, c.tracker.Status()
	known := !old.since.IsZero()
	if status == state.CheckPassing || status == state.CheckWarning {
		c.failure = checkFailure{}
		return known
	}

	failed := c.last.status == state.CheckCritical
	switch {
	case known:
		due := now.Sub(old.reportedAt) >= diagnosisInterval(now.Sub(old.since))
		if !due || old.diagnosis == c.last.diagnosis {
			return false
		}
	case !failed, !c.tracker.Decided() && now.Sub(c.startedAt) < quietStart:
		return false
	default:
		c.failure.since = now
	}

	c.failure.diagnosis, c.failure.reportedAt = c.last.diagnosis, now
	c.failure.output = state.PlainText(c.tracker.Output(), state.MaxCheckOutput)
	return true
}

// addFailures completes the reported states of checks with the failures of the current run.
func (a *alloc) addFailures(rec *record, states map[string][]state.CheckState) {
	a.mu.Lock()
	defer a.mu.Unlock()

	for _, c := range rec.group().Checks() {
		run, running := rec.currentRun(a.r.cfg.BootID, c.Task)
		last := a.probeOutputs[c.ID]
		if s := c.StateIn(states[c.Home]); s != nil && running && last.run == run {
			s.Output, s.Cause = cmp.Or(s.Output, last.failure.output), cmp.Or(s.Cause, last.failure.cause)
		}
	}
}
