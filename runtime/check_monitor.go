package runtime

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/runtime/checks"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// maxResumeDelay limits resumeDelay for checks with long intervals.
const maxResumeDelay = 30 * time.Second

// Probe runs one check once and returns state.CheckPassing, CheckWarning or CheckCritical with the output. It must
// return when ctx is canceled. CheckPending means that the attempt does not count.
type Probe func(ctx context.Context) (status, output string)

// CheckStatus is the current status of one check, with the output of its latest probe.
type CheckStatus struct {
	Check  state.GroupCheck
	Status string
	Output string
	Since  int64 // time of the last status change; Unix nanoseconds by the node's clock
	At     int64 // time of the latest probe; 0 if there has been none in this run
}

// checkMonitor schedules the probes of an allocation and records their results. It belongs to the allocation's
// goroutine: probes only send it results.
type checkMonitor struct {
	a       *alloc
	job     *state.Job // the job version that checks was built from
	checks  []state.GroupCheck
	ports   []state.AllocPort       // where the probes connect
	active  map[string]*activeCheck // by ID, for checks whose tasks are running
	results chan probeResult
	timer   *time.Timer
	probes  sync.WaitGroup
}

// activeCheck is the state of one check during one run of its task.
type activeCheck struct {
	state.GroupCheck
	run       runID
	restarts  int // voluntary restarts before that run
	startedAt time.Time
	tracker   *checks.Tracker
	probe     *diagnosingProbe
	next      time.Time          // when the next probe is due
	cancel    context.CancelFunc // cancels the probe in flight; nil if there is none
	last      probeResult
	failure   checkFailure

	imageRead  bool          // see applyImage
	absent     bool          // the image has no HEALTHCHECK, so the check passes without probes
	countedAge time.Duration // see countedStatus
}

type probeResult struct {
	check          *activeCheck
	started        time.Time
	status, output string
	slow           bool // see StepInput.Slow
	diagnosis      diagnosis
	image          *ImageCheck // set instead of a status
}

func newCheckMonitor(a *alloc) *checkMonitor {
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	return &checkMonitor{a: a, active: map[string]*activeCheck{}, results: make(chan probeResult), timer: timer}
}

// stop cancels all probes and waits for them.
func (m *checkMonitor) stop() {
	m.timer.Stop()
	for id := range m.active {
		m.deactivate(id)
	}
	m.probes.Wait()
}

// sync makes the active checks match the record.
func (m *checkMonitor) sync() {
	rec := m.a.record()
	if m.a.r.cfg.Probe == nil {
		return
	}
	if rec.Job != m.job || !slices.Equal(rec.Alloc.Ports, m.ports) {
		m.reconfigure(rec)
	}
	for _, def := range m.checks {
		run, running := rec.currentRun(m.a.r.cfg.BootID, def.Task)
		running = running && (def.Probe == nil || m.shouldProbe(rec, &def))
		if c := m.active[def.ID]; c != nil && (!running || c.run != run) {
			m.deactivate(def.ID)
		}
		if running && m.active[def.ID] == nil {
			m.activate(rec, def, run)
		}
	}
}

// reconfigure applies another version of the job. Checks whose definition is unchanged keep their state.
func (m *checkMonitor) reconfigure(rec *record) {
	m.job, m.checks, m.ports = rec.Job, rec.group().Checks(), rec.Alloc.Ports
	for id, c := range m.active {
		i := slices.IndexFunc(m.checks, func(def state.GroupCheck) bool { return def.ID == id })
		if i < 0 {
			m.deactivate(id)
			continue
		}
		if !c.imageRead { // a probe does not change in place
			c.GroupCheck = m.checks[i]
		}
		c.tracker.Configure(c.ServiceCheck)
		c.probe = m.a.newProbe(rec, c.GroupCheck)
		if latest := time.Now().Add(c.tracker.Next()); c.next.After(latest) && c.Probe == nil {
			c.next = latest
		}
	}
}

func (m *checkMonitor) activate(rec *record, def state.GroupCheck, run runID) {
	c := &activeCheck{GroupCheck: def, run: run, startedAt: time.Now(), tracker: checks.NewTracker(def.ServiceCheck)}
	c.tracker.SetGroup(rec.group())
	c.tracker.SetProbe(def.Probe)
	c.restarts = rec.voluntaryRestarts(def.Task)
	c.probe = m.a.newProbe(rec, def)
	if result, ok := rec.resultOf(m.a.r.cfg.BootID, &def); ok { // the agent has restarted, the task has not
		c.tracker.Restore(result.Status, result.Output)
		c.tracker.RestoreCause(result.Cause)
		c.next = c.startedAt.Add(resumeDelay(def.ServiceCheck, result.Status))
	} else if def.Probe != nil {
		c.startedAt = c.startedAt.Add(rec.remainingInitialDelay(&def))
		c.next = c.startedAt
	}
	m.active[def.ID] = c
}

// resumeDelay returns when a restarted agent first probes a check. Passing scripts are spread over their interval,
// because they could time out if all scripts of the node started together.
func resumeDelay(c *state.ServiceCheck, status string) time.Duration {
	if c.Type != state.CheckScript || status != state.CheckPassing {
		return 0
	}
	return rand.N(min(c.Interval, maxResumeDelay) + 1)
}

func (m *checkMonitor) deactivate(id string) {
	if cancel := m.active[id].cancel; cancel != nil {
		cancel()
	}
	delete(m.active, id)
}

// startProbes starts the probes that are due and sets the timer for the next one.
func (m *checkMonitor) startProbes(ctx context.Context) {
	m.timer.Stop()
	var next time.Time
	for _, c := range m.active {
		switch {
		case c.cancel != nil, c.absent:
		case !c.next.After(time.Now()):
			m.start(ctx, c)
		case next.IsZero() || c.next.Before(next):
			next = c.next
		}
	}
	if !next.IsZero() {
		m.timer.Reset(time.Until(next))
	}
}

func (m *checkMonitor) start(ctx context.Context, c *activeCheck) {
	ctx, c.cancel = context.WithCancel(ctx)
	probe := c.probe
	result := probeResult{check: c, started: time.Now()}
	needsImage, task, timeout := isFromImage(&c.GroupCheck) && !c.imageRead, c.Task, c.Timeout
	m.probes.Go(func() {
		if needsImage {
			result.image = m.readImage(ctx, task, timeout)
		}
		if result.image == nil {
			m.a.outsidePauses(ctx, func() {
				result.status, result.output, result.diagnosis = probe.run(ctx)
				result.slow = probe.slow.Swap(false)
			})
		}
		if ctx.Err() != nil {
			return
		}
		select {
		case m.results <- result:
		case <-ctx.Done():
		}
	})
}

// observe applies the result of a probe, unless the probed run has finished in the meantime.
func (m *checkMonitor) observe(r probeResult) {
	m.sync()
	c := r.check
	if m.active[c.ID] != c {
		return
	}
	c.cancel()
	c.cancel = nil
	if r.image != nil {
		m.applyImage(c, r.image)
		if !c.absent {
			return // the probe is still due
		}
		r.status, r.output = state.CheckPassing, "the image has no HEALTHCHECK"
	}

	r.output = m.a.secrets.hide(r.output)
	held := c.tracker.Held()
	restart := m.count(c, r)
	c.last, c.next = r, time.Now().Add(c.tracker.Next())
	if due := r.started.Add(c.Interval); c.Probe != nil && due.Before(c.next) {
		c.next = due // the interval of a probe includes the time that it takes
	}
	r.output = c.tracker.Output()
	diagnosed := c.failure.diagnosis
	failureChanged := c.updateFailure(time.Now())
	m.a.setProbeOutput(c, r.output)

	before, known := m.a.record().resultOf(m.a.r.cfg.BootID, &c.GroupCheck)
	statusChanged := !known || before.Status != c.tracker.Status() || c.tracker.Held() && !held
	switch {
	case c.tracker.Decided() && (statusChanged || c.failure.diagnosis != diagnosed):
		m.record(c, before, known)
	case before.Cause != c.cause():
		m.recordCause(c, before)
	case failureChanged:
		m.a.markDirty()
	}

	if restart {
		reason := fmt.Sprintf("check %q failed %d times in a row: %s", c.Name,
			c.CheckRestart.Limit, firstLine(r.output))
		m.a.restartUnhealthy(c.Task, cause.CheckFailing, reason)
	}
}

// count passes a result to the check's tracker, and reports whether check_restart calls for a restart.
func (m *checkMonitor) count(c *activeCheck, r probeResult) (restart bool) {
	status, age := m.countedStatus(c, r), time.Since(c.startedAt)
	if r.slow && status == state.CheckCritical {
		return c.tracker.ObserveTimeout(r.output, age)
	}
	return c.tracker.Observe(status, r.output, age)
}

// recordCause updates the result of a check that stays critical. It adds no event, because the check may be flapping.
func (m *checkMonitor) recordCause(c *activeCheck, result checkResult) {
	result.Cause = c.cause()
	result.Output = state.PlainText(c.tracker.Output(), state.MaxCheckOutput)
	m.a.saveBestEffort(func(rec *record) { rec.setResult(c.ID, result) })
}

// record writes a check's new status or diagnosis, with an event unless it passes at the first attempt.
func (m *checkMonitor) record(c *activeCheck, previous checkResult, known bool) {
	result := checkResult{Run: c.run, Status: c.tracker.Status(), Since: time.Now().UnixNano()}
	result.Restarts, result.Cause = c.restarts, c.cause()
	if known && previous.Status == result.Status {
		result.Since = previous.Since
	}

	var events []state.TaskEvent
	switch {
	case result.Status != state.CheckPassing:
		result.Output = state.PlainText(c.tracker.Output(), state.MaxCheckOutput)
		events = append(events, newEvent(EventCheckFailing, "%s", describeCheck(c.Name, result.Status, result.Output)))
	case known && previous.Status != state.CheckPassing:
		events = append(events, newEvent(EventCheckPassing, "check %q is passing again", c.Name))
	}
	m.a.saveBestEffort(func(rec *record) {
		result.Restarting = result.Status == state.CheckCritical && rec.restarting(m.a.r.cfg.BootID, &c.GroupCheck)
		rec.setResult(c.ID, result)
		rec.setTask(c.Home, func(t *taskRecord) { t.State.Events = addEvents(t.State.Events, events...) })
	})
}

// confirmedSince reports whether every check that counts for health has succeeded in a probe that started at or after
// the given time. Checks that have not been probed since then are made due.
func (m *checkMonitor) confirmedSince(since time.Time) bool {
	confirmed := true
	for _, c := range m.active {
		switch {
		case c.OnUpdate == state.OnUpdateIgnore, c.absent:
		case c.last.started.Before(since):
			c.next, confirmed = time.Time{}, false
		case !checks.Acceptable(c.ServiceCheck, c.last.status):
			confirmed = false
		}
	}
	return confirmed
}

// probeOutput is the output of a check's latest probe. It is kept in memory, so a steady check causes no writes.
type probeOutput struct {
	run     runID
	text    string
	at      int64
	failure checkFailure
}

func (a *alloc) setProbeOutput(c *activeCheck, output string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.probeOutputs == nil {
		a.probeOutputs = map[string]probeOutput{}
	}
	a.probeOutputs[c.ID] = probeOutput{run: c.run, text: output, at: time.Now().UnixNano(), failure: c.failure}
}

// Checks returns the status of an allocation's checks, in the order of the job file. An allocation that has stopped has
// none. It returns ErrNotFound if the allocation is not on this node.
func (r *Runner) Checks(allocID string) ([]CheckStatus, error) {
	a, err := r.alloc(allocID)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.rec == nil || a.rec.Final != "" {
		return nil, nil
	}
	var out []CheckStatus
	for _, c := range a.rec.group().Checks() {
		result, _ := a.rec.resultOf(r.cfg.BootID, &c)
		s := CheckStatus{Check: c, Status: result.Status, Output: result.Output, Since: result.Since}
		if run, running := a.rec.currentRun(r.cfg.BootID, c.Task); running && a.probeOutputs[c.ID].run == run {
			s.Output, s.At = a.probeOutputs[c.ID].text, a.probeOutputs[c.ID].at
		}
		if s.Since == 0 {
			s.Since = a.rec.Tasks[c.Home].State.StartedAt
		}
		out = append(out, s)
	}
	return out, nil
}
