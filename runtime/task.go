package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// maxStartLag is how far a reported start time may lie after the exit time, because the driver learns of the start from
// a daemon.
const maxStartLag = 10 * time.Second

// task runs one task of an active allocation. Only cancel, done, unhealthy, gate and the atomic fields are used outside
// its goroutine.
type task struct {
	a      *alloc
	name   string
	id     TaskID
	driver *inventory // nil if the driver is not available on this node

	// killCtx is canceled with a *killReason when the task is killed, and when the Runner's context is canceled.
	killCtx           context.Context
	cancel            context.CancelCauseFunc
	done              chan struct{}    // closed when the goroutine returns
	unhealthy         chan stopRequest // capacity 1; the reason to restart the running task
	gate              gate             // enforces the lifecycle order
	needsConfirmation bool             // must not start before the leader has confirmed the allocation
	startRetries      int              // consecutive start failures that the restart policy does not count
	firstRetryAt      time.Time        // time of the first of those failures
	stateKnown        atomic.Bool      // the task's actual state has been determined since the agent started

	launching atomic.Bool     // the driver is starting the task
	lapsed    <-chan struct{} // closed once the lease of the current run lapses; nil unless it is a singleton

	variables variableReader
	services  serviceReader
	socket    *taskAPISocket // nil unless the task API is served
}

func newTask(ctx context.Context, a *alloc, name string, driver *inventory) *task {
	t := &task{
		a: a, name: name, id: TaskID{AllocID: a.id, Task: name}, driver: driver,
		done: make(chan struct{}), unhealthy: make(chan stopRequest, 1),
		gate:      gate{changed: make(chan struct{}, 1)},
		variables: variableReader{a: a, task: name},
		services:  serviceReader{table: a.r.cfg.Services, digests: &a.r.serviceDigests},
	}
	t.killCtx, t.cancel = context.WithCancelCause(ctx)
	return t
}

// run drives the task from its recorded phase until it is dead or ctx is canceled. Each iteration handles one phase and
// records the next.
func (t *task) run(ctx context.Context) {
	defer close(t.done)
	defer t.cancel(nil)
	defer t.closeSocket()
	t.reattach(ctx)
	if t.record().Phase == phaseRunning {
		t.openSocket() // the socket of the previous agent process refuses connections
	}
	for ctx.Err() == nil {
		switch t.record().Phase {
		case phasePending:
			t.prepare(ctx)
		case phaseStarting:
			t.start(ctx)
		case phaseRunning:
			t.watch(ctx)
		case phaseDead:
			t.remove(ctx)
			return
		}
	}
}

func (t *task) record() taskRecord { return t.a.record().Tasks[t.name] }

// change returns a record change that applies f to this task and adds events.
func (t *task) change(f func(*taskRecord), events ...state.TaskEvent) func(*record) {
	return func(rec *record) {
		rec.setTask(t.name, func(tr *taskRecord) {
			if f != nil {
				f(tr)
			}
			tr.State.Events = addEvents(tr.State.Events, events...)
		})
	}
}

// persist saves a change. If the disk keeps failing or the task is killed in the meantime, the change is applied in
// memory.
func (t *task) persist(ctx context.Context, f func(*taskRecord), events ...state.TaskEvent) {
	change := t.change(f, events...)
	saveCtx, cancel := context.WithTimeout(t.killCtx, 2*time.Second) // only finishing the task may free a full disk
	defer cancel()
	if err := t.a.saveOrFail(saveCtx, change); err != nil && ctx.Err() == nil {
		t.a.saveBestEffort(change)
	}
}

// prepare waits until the task may start, removes its previous run, and records that it is starting.
func (t *task) prepare(ctx context.Context) {
	if t.a.record().runsOnce(t.name) && t.record().State.StartedAt != 0 {
		const why = "it was interrupted, and may have run in part"
		t.persist(ctx, func(tr *taskRecord) { tr.Phase, tr.State.Failed, tr.Why = phaseDead, true, why },
			newEvent(EventNotRestarting, "a before_deploy command runs only once"))
		return
	}
	if !t.awaitStart(ctx) {
		return
	}
	if reason := t.killed(); reason != nil {
		t.markDead(ctx, reason)
		return
	}
	tr := t.record()
	if tr.Runs > 0 && !t.remove(t.killCtx) {
		return
	}
	var events []state.TaskEvent
	if tr.Runs == 0 {
		events = append(events, newEvent(EventSetup, "preparing directories, image and limits"))
	}

	t.a.movePorts()
	size := sizeIndex(t.a.record().Alloc) // if the run gets a later size, it is resized once more
	nodeIP := t.a.r.cfg.Node().HostIP
	err := t.a.saveOrFail(t.killCtx, t.change(func(tr *taskRecord) {
		tr.Phase = phaseStarting
		tr.SizeIndex, tr.ResizeError = size, ""
		tr.DueAt = 0
		tr.Runs++
		tr.APISocket = t.a.r.taskAPI != nil
		tr.Outdated, tr.Moved, tr.NodeIP = false, false, nodeIP
		tr.LeftAt = 0
		tr.Requested = restartRequest{}
		tr.TemplateRestart, tr.TemplateError, tr.RestartError = "", "", ""
		tr.State.Checks = nil // results of the previous run, in a record of an older agent
	}, events...))
	if err != nil && t.killCtx.Err() == nil {
		t.handleStartFailure(ctx, EventSetupFailure, err)
	}
}

// awaitStart waits for the restart delay, the lifecycle order, a lease and the leader's confirmation, or until the task
// is killed. It returns false if ctx is canceled.
func (t *task) awaitStart(ctx context.Context) bool {
	wait := time.Unix(0, t.record().DueAt).Sub(t.a.timerNow())
	if p := t.policy(); wait > p.Interval+2*p.Delay {
		wait = p.Delay // the clock was set back
	}
	if wait > 0 {
		t.awaitRestartDelay(wait)
	}
	if !t.a.r.shuttingDown.Load() {
		t.awaitGate()
		t.awaitLease()
		t.awaitGate() // the tasks that this one depends on stop when a lease lapses
	}
	if t.a.r.shuttingDown.Load() {
		<-t.killCtx.Done()
	}
	if t.needsConfirmation && !t.a.isConfirmed() && t.killCtx.Err() == nil {
		t.a.saveBestEffort(t.change(nil, newEvent(EventWaitingForLeader,
			"not running; waiting for the cluster to confirm that it should start")))
		select {
		case <-t.a.confirmed:
		case <-t.killCtx.Done():
		}
	}
	if t.a.rebooted && t.a.r.cfg.LogsRestored != nil {
		<-t.a.r.cfg.LogsRestored
	}
	return ctx.Err() == nil
}

// awaitRestartDelay waits for the restart policy's delay, unless the task is killed or a user restarts it.
func (t *task) awaitRestartDelay(wait time.Duration) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		changed := t.a.recordChanged.wait()
		if t.record().DueAt == 0 {
			return
		}
		select {
		case <-changed:
		case <-timer.C:
			return
		case <-t.killCtx.Done():
			return
		}
	}
}

// start makes one attempt to start the task and records the outcome.
func (t *task) start(ctx context.Context) {
	if reason := t.killed(); reason != nil {
		t.markDead(ctx, reason)
		return
	}
	defer t.launching.Store(false)
	index := t.a.record().Alloc.VariablesIndex
	started, kind, err := t.launch(t.killCtx)
	defer t.a.dropHolds(t.name)
	if err != nil { // now, because a retry waits first
		t.a.dropHolds(t.name)
	}
	switch {
	case err == nil && ctx.Err() == nil:
		t.startRetries, t.needsConfirmation = 0, false
		t.warn(started.Warning)
		at := started.StartedAt
		if at.IsZero() {
			at = time.Now()
		}
		e := newEvent(EventStarted, "task started")
		e.Time = at.UnixNano() // not the current time, which may be after the exit of a short task
		if started.Attached {
			e = newEvent(EventReattached, "already running")
		}
		now := t.a.timerNow()
		t.persist(ctx, func(tr *taskRecord) {
			if tr.Window.Count == 0 && !started.Attached { // the first interval begins with the run that fails
				tr.Window.Since = now.UnixNano()
			}
			tr.Phase, tr.State.StartedAt, tr.State.ExposedPort = phaseRunning, at.UnixNano(), started.ExposedPort
		}, e)
		t.a.r.pinTasks()   // the shared cores may have changed since the specification was built
		t.a.updateCgroup() // the driver may have recreated the cgroup
	case t.killCtx.Err() != nil: // the agent is stopping, or the next iteration handles the kill
	case t.leaseLapsed() && t.a.record().runsOnce(t.name) && kind == EventDriverFailure: // it may have begun
		t.handleStartFailure(ctx, kind, t.a.redact(err))
	case t.leaseLapsed():
		t.persist(ctx, func(tr *taskRecord) { tr.Phase = phasePending })
	case errors.Is(err, ErrUnavailable):
		t.retryStart(ctx, kind, t.a.redact(err), index)
	default:
		t.handleStartFailure(ctx, kind, t.a.redact(err))
	}
}

// warn records a warning about the task's first start, unless text is empty.
func (t *task) warn(text string) {
	if text != "" && t.record().State.StartedAt == 0 {
		t.addWarning(text)
	}
}

func (t *task) addWarning(text string) {
	t.a.saveBestEffort(t.change(nil, newEvent(state.TaskEventWarning, "%v", t.a.redact(errors.New(text)))))
}

// retryStart records a start that failed for a temporary reason and waits for the next attempt. A task that is missing
// a variable is retried as soon as the leader raises the allocation's VariablesIndex above index.
func (t *task) retryStart(ctx context.Context, kind string, err error, index uint64) {
	e := newCodedEvent(kind, cause.StartFailed, err.Error()+"; retrying")
	missing := errors.Is(err, templates.ErrMissing)
	if missing {
		e = newEvent(state.TaskEventMissing, "%v", err)
	}
	delay, retry := t.startRetryDelay()
	if !retry {
		t.skipPoststop(ctx, e)
		return
	}
	t.a.saveBestEffort(t.change(func(tr *taskRecord) {
		if missing {
			tr.Restart = "" // the leader grants nothing to a task that is restarting
		}
	}, e))
	t.awaitGrant(index, delay)
}

// launch sets up the task and starts it with its driver. With an error, it also returns the event type to report.
func (t *task) launch(ctx context.Context) (Started, string, error) {
	if !t.bindLease() {
		return Started{}, "", errNoLease
	}
	if t.driver == nil {
		d := t.a.record().task(t.name).Driver
		return Started{}, EventDriverFailure, fmt.Errorf("driver %q is not available on this node (available: %s): %w",
			d, t.a.r.driverNames(), ErrNotRetryable)
	}
	if err := t.a.ensure(ctx, t.name); err != nil {
		return Started{}, EventSetupFailure, err
	}
	t.openSocket()
	if kind, err := t.a.mountVolumes(ctx, t.name); err != nil {
		return Started{}, kind, err
	}
	ctx, err := t.a.confineDownloads(ctx, t.name)
	if err == nil {
		err = t.fetchArtifacts(ctx)
	}
	if err != nil {
		return Started{}, EventArtifactFailure, err
	}
	if kind, err := t.prepareIdentities(ctx); err != nil {
		return Started{}, kind, err
	}
	if err := t.prepareFiles(ctx); err != nil {
		return Started{}, EventTemplate, err
	}
	spec, err := t.a.spec(t.name)
	if err != nil {
		return Started{}, EventSetupFailure, withoutErrorClass(err)
	}
	if err := errs.First(makeLogs(t.a.dir, &spec), t.preparePlugin(&spec)); err != nil {
		return Started{}, EventSetupFailure, err
	}
	if kind, err := t.prepareMounts(ctx, &spec); err != nil {
		return Started{}, kind, err
	}
	if t.a.record().group().CoreCount() > 0 {
		t.a.r.pinTasks() // move other tasks off the reserved cores first
	}
	if !t.mayLaunch() {
		<-t.killCtx.Done()
		return Started{}, "", t.killCtx.Err()
	}
	t.markRunStart()
	if t.leaseLapsed() {
		return Started{}, "", errNoLease
	}
	started, err := t.driver.driver.Start(ctx, spec)
	if err != nil {
		t.launching.Store(false) // now, because a retry waits first
	}
	return started, EventDriverFailure, err
}

// prepareMounts pulls the image, and then prepares the volumes and shares, which may start with its files.
func (t *task) prepareMounts(ctx context.Context, spec *TaskSpec) (event string, err error) {
	if p, ok := t.driver.driver.(ImagePuller); ok {
		if err := t.pullImage(ctx, p, *spec); err != nil {
			return EventDriverFailure, err
		}
	}
	if err := t.prepareVolumes(ctx, spec); err != nil {
		return EventSetupFailure, err
	}
	return t.mountShares(ctx, spec)
}

// policy returns the task's restart policy.
func (t *task) policy() state.RestartPolicy {
	if spec := t.a.record().task(t.name); spec != nil {
		return spec.RestartPolicy
	}
	return state.RestartPolicy{}
}

// handleStartFailure fails the task permanently or applies its restart policy, depending on the error.
func (t *task) handleStartFailure(ctx context.Context, kind string, err error) {
	failure := newCodedEvent(kind, cause.StartFailed, err.Error())
	if errors.Is(err, ErrNotRetryable) {
		t.persist(ctx, func(tr *taskRecord) { tr.Phase, tr.State.Failed, tr.Why = phaseDead, true, err.Error() },
			failure,
			newCodedEvent(EventNotRestarting, cause.Unrecoverable, "the error is not recoverable on this node"))
		return
	}
	t.applyRestartPolicy(ctx, err.Error(), func(*taskRecord) {}, failure)
}

// applyRestartPolicy schedules a restart or fails the task after it stopped for the given reason. It records the
// decision together with finish and events.
func (t *task) applyRestartPolicy(ctx context.Context, reason string, finish func(*taskRecord),
	events ...state.TaskEvent) {
	tr, now := t.record(), t.a.timerNow()
	if tr.Window.Since == 0 {
		tr.Window.Since = tr.State.StartedAt // the task was reattached
	}
	decision := decideRestart(t.policy(), tr.Window, now, t.id, tr.Runs)
	if t.isPoststop() {
		decision = limitPoststop(decision, t.policy(), int(tr.State.Restarts)+1) // Runs includes interrupted starts
	}
	if !decision.restart {
		t.persist(ctx, func(tr *taskRecord) {
			finish(tr)
			tr.Phase = phaseDead
			tr.Window = decision.window
			tr.State.Failed = true
			tr.Why = reason + "; " + decision.reason
		}, append(events, newEvent(EventNotRestarting, "%s", decision.reason))...)
		return
	}
	t.persist(ctx, func(tr *taskRecord) {
		finish(tr)
		tr.Phase, tr.Window, tr.DueAt = phasePending, decision.window, now.Add(decision.delay).UnixNano()
		tr.State.Restarts++
	}, append(events, newCodedEvent(EventRestarting, cause.Other, decision.reason))...)
}

// recordExit records an exit and the task's next phase. kill is set if the task was killed, and restartReason if it was
// stopped for a voluntary restart.
func (t *task) recordExit(ctx context.Context, x Exit, kill *killReason, restartReason string) {
	defer t.markStateKnown()
	t.a.watchWrites(ctx)
	if startedAt := time.Unix(0, t.record().State.StartedAt); x.At.Before(startedAt) &&
		startedAt.Sub(x.At) < maxStartLag {
		x.At = startedAt
	}
	exited := t.exitEvent(x)
	killedAt := t.a.record().memoryAtKill(t.name, x)
	finish := func(tr *taskRecord) {
		tr.State.FinishedAt = exited.Time
		tr.State.OOMMemoryMB = cmp.Or(killedAt, tr.State.OOMMemoryMB)
		if x.OOM {
			tr.OOMKills++
		}
		if tr.State.StartedAt == 0 { // the agent died before it recorded the start
			tr.State.StartedAt = exited.Time
		}
	}
	markDead := func(tr *taskRecord) {
		finish(tr)
		tr.Phase = phaseDead
	}
	markPending := func(tr *taskRecord) {
		finish(tr)
		tr.Phase, tr.DueAt = phasePending, 0
	}

	restartCause := t.record().restartCause()
	switch lost := t.a.checkVolumes(t.name); {
	case kill != nil:
		t.persist(ctx, markDead, exited, newEvent(EventKilled, "%s", kill.message))
	case lost != nil:
		t.persist(ctx, markPending, exited)
		t.handleStartFailure(ctx, EventSetupFailure, lost)
	case restartReason != "" && restartCause == cause.NodeShutdown:
		t.persist(ctx, markPending, exited)
	case restartReason != "":
		t.persist(ctx, func(tr *taskRecord) {
			markPending(tr)
			tr.State.Restarts++
		}, exited, newCodedEvent(EventRestarting, restartCause, restartReason))
	case t.leaseLapsed():
		t.persist(ctx, markPending, exited, newEvent(EventLeaseLapsed, "%s", leaseLapsedReason))
	case x.Success() && !t.a.record().restartsOnSuccess(t.name):
		t.persist(ctx, markDead, exited)
	case x.Success():
		t.applyRestartPolicy(ctx, exited.Message, finish, exited)
	case t.isPoststop() && x.Signal == int(syscall.SIGKILL) && !x.OOM: // a user has killed a hanging poststop task
		t.persist(ctx, markDead, exited, newEvent(EventNotRestarting,
			"a poststop task that was killed is not restarted"))
	case t.a.outgrewVolume(ctx, t.name):
		t.persist(ctx, func(tr *taskRecord) {
			markPending(tr)
			tr.State.Restarts++
		}, exited, newCodedEvent(EventRestarting, cause.Other, "a volume is full, and grows before the next start"))
	default:
		crash := t.crashTail(ctx, x)
		explainExecFormat(&exited, crash)
		t.applyRestartPolicy(ctx, exited.Message, func(tr *taskRecord) {
			finish(tr)
			tr.State.Crash = crash
		}, exited)
	}
}

// remove deletes the task's run from the driver. With docker_defaults, its files stay until the allocation is cleaned
// up. It returns false if ctx is canceled first.
func (t *task) remove(ctx context.Context) bool {
	if t.driver == nil {
		return true
	}

	spec := t.a.record().task(t.name)
	resetter, canReset := t.driver.driver.(Resetter)
	keepsFiles := canReset && spec != nil && fmt.Sprint(spec.Config["docker_defaults"]) == "true"
	return t.a.retry(ctx, fmt.Sprintf("cannot remove task %q", t.name), func(ctx context.Context) error {
		if keepsFiles {
			return resetter.Reset(ctx, t.id)
		}
		return t.driver.remove(ctx, t.id)
	})
}
