package runtime

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/redact"
	"github.com/drover-io/drover/state"
)

// desiredState is the state that the leader has requested for an allocation. It only ever increases.
type desiredState int

const (
	desiredRun desiredState = iota
	desiredStop
	desiredRemove
)

// maxSaveAttempts limits the attempts to write a record, about a minute in total, before the task's setup fails.
const maxSaveAttempts = 6

// alloc manages one allocation on this node.
type alloc struct {
	r   *Runner
	id  string
	dir string
	log hclog.Logger

	stop      chan struct{} // closed when desired leaves desiredRun
	confirmed chan struct{} // closed once the leader has told this agent process to run the allocation
	updated   chan struct{} // capacity 1; signals that pendingUpdate is set
	wakeCh    chan struct{} // capacity 1; signals that the record has changed
	setupLock chan struct{} // capacity 1; held while the allocation-wide steps run
	skipDelay chan struct{} // closed to skip any shutdown_delay
	restored  bool          // the allocation was already on the node when the Runner was opened

	preparation *preparation // set if the allocation is a placeholder

	// Guarded by Runner.mu.
	busy          bool // a goroutine is running the allocation
	waiting       bool // waiting for other allocations to stop
	desired       desiredState
	pendingUpdate *Assigned // allocation and job that are not applied yet
	changeSeq     uint64    // outbox sequence number of the latest change
	changedAt     time.Time // time of the latest change
	diskState     diskState
	images        map[string]string // the local name of the image that each task has requested

	unrecordedExits atomic.Int32 // see finalExitDelay
	pauses          atomic.Int32 // counts the starts and ends of pauses, so it is odd during one; see PauseWriters

	disk atomic.Pointer[DiskUsage] // latest measurement
	// diskRequested is set by a stats request, and cleared by the next scan.
	diskRequested atomic.Bool
	secrets       secretValues
	idle          idleLimit
	downloads     sync.Map    // downloadHistory by task
	recordChanged broadcast   // notified when the record changes
	volumeLocks   keylock.Set // serializes the tasks' mounts, by volume key
	rebooted      bool        // the record was from an earlier boot when the agent started

	saveMu       sync.Mutex // serializes record changes; acquired before mu
	mu           sync.Mutex
	rec          *record // nil until the record is created, or if it is unreadable
	health       measuredHealth
	lastError    string                 // error that blocks progress, shown to users
	tasks        map[string]*task       // set while the task goroutines run
	probeOutputs map[string]probeOutput // by check ID
	taskLogs     map[string]*taskLog
	volumePaths  map[string]string // see mountedVolumes
	holds        map[hold]bool     // see addHold

	withheld map[string]map[int][]byte // by task, see withheldTexts; guarded by mu
}

func newAlloc(r *Runner, id string) *alloc {
	a := &alloc{
		r: r, id: id, dir: filepath.Join(r.allocsDir(), id), images: map[string]string{},
		withheld: map[string]map[int][]byte{},
		stop:     make(chan struct{}), confirmed: make(chan struct{}), skipDelay: make(chan struct{}),
		updated: make(chan struct{}, 1), wakeCh: make(chan struct{}, 1), setupLock: make(chan struct{}, 1),
	}
	a.log = redact.Logger(r.log.With("alloc", id), a.secrets.hide)
	return a
}

// restore loads the state that a previous agent process left. rec is nil if the record is unreadable.
func (a *alloc) restore(rec *record) {
	a.rebooted = rec != nil && a.r.cfg.BootID != "" && rec.BootID != a.r.cfg.BootID
	if rec != nil && a.r.cfg.Probe != nil {
		rec = rec.withAdoptedChecks()
	}
	if rec != nil {
		a.r.orderEnd(rec.EndedAt)
	}
	a.restored, a.rec = true, rec
	if err := a.secrets.load(a.dir, a.r.cfg.HoldSecrets); err != nil {
		a.log.Warn("cannot load redaction values; crash reports may show variables that were read before the restart",
			"error", err)
	}
	a.loadTokens()
	if a.rebooted {
		a.recordLogCrash(rec)
	}
	if rec != nil && rec.Stop != "" {
		a.setDesired(desiredStop)
	}
}

// setDesired raises the desired state. The caller must hold Runner.mu unless the allocation is not shared yet.
func (a *alloc) setDesired(w desiredState) {
	if a.desired == desiredRun {
		close(a.stop)
	}
	a.desired = max(a.desired, w)
}

// confirm records that the leader wants the allocation to run. The caller must hold Runner.mu.
func (a *alloc) confirm() {
	if !a.isConfirmed() {
		close(a.confirmed)
	}
}

func (a *alloc) isConfirmed() bool { return isClosed(a.confirmed) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// skipShutdownDelay makes the allocation stop without waiting for a shutdown_delay. The caller must hold Runner.mu.
func (a *alloc) skipShutdownDelay() {
	if !isClosed(a.skipDelay) {
		close(a.skipDelay)
	}
}

// hasWork reports whether the allocation needs a goroutine. The caller must hold Runner.mu.
func (a *alloc) hasWork() bool {
	rec := a.record()
	switch {
	case a.desired == desiredRemove:
		return true
	case rec == nil:
		return a.pendingUpdate != nil || a.desired == desiredStop
	}
	return !rec.Ended
}

func (a *alloc) desiredState() desiredState {
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	return a.desired
}

func (a *alloc) takeUpdate() *Assigned {
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	next := a.pendingUpdate
	a.pendingUpdate = nil
	return next
}

func (a *alloc) signalUpdate() {
	select {
	case a.updated <- struct{}{}:
	default:
	}
}

func (a *alloc) record() *record {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.rec
}

// run drives the allocation through its lifecycle, starting from the recorded state. It returns when nothing remains to
// do until the next order, or when ctx is canceled.
func (a *alloc) run(ctx context.Context) {
	a.initRecord(ctx)
	if ctx.Err() != nil {
		return
	}
	switch rec := a.record(); {
	case rec == nil:
		if !a.stopOrphans(ctx) {
			return
		}
	case !rec.Ended:
		a.r.leases.hold(a)
		if rec.Final == "" && !(a.awaitPredecessors(ctx) && a.runTasks(ctx)) {
			return
		}
		if !a.cleanup(ctx) {
			return
		}
	}
	if a.desiredState() == desiredRemove {
		a.destroy(ctx)
	}
}

// initRecord creates the record of a newly assigned allocation. If writing keeps failing, the allocation fails, so that
// the leader reschedules it on another node.
func (a *alloc) initRecord(ctx context.Context) {
	if a.record() != nil || a.desiredState() != desiredRun {
		return
	}
	next := a.takeUpdate()
	if next == nil {
		return
	}
	rec := newRecord(*next, &a.r.cfg)
	var err error
	for attempt := range maxSaveAttempts {
		if err = a.makeDir(); err == nil {
			err = a.put(rec, false)
		}
		if err == nil {
			return
		}
		a.setLastError("cannot write the allocation's record, retrying: %v", err)
		a.markDirty()
		if pause.For(ctx, retryDelay(attempt)) != nil || a.desiredState() != desiredRun {
			break
		}
	}
	if ctx.Err() != nil {
		return
	}
	rec.Final = state.ClientFailed
	rec.Reason = fmt.Sprintf("cannot write the allocation's record: %v", err)
	for name := range rec.Tasks {
		rec.setTask(name, func(t *taskRecord) {
			t.Phase, t.State.Failed = phaseDead, true
			t.State.Events = addEvents(t.State.Events, newEvent(EventSetupFailure, "%s", rec.Reason))
		})
	}
	_ = a.put(rec, true) // expected to fail; the record is kept in memory
}

// applyUpdate applies a changed allocation or job. A new VariablesIndex is the leader's grant for pending restarts.
func (a *alloc) applyUpdate(ctx context.Context, h *healthTracker) {
	next, rec := a.takeUpdate(), a.record()
	if next == nil || rec.matches(*next) {
		return
	}
	granted := next.Alloc.VariablesIndex != rec.Alloc.VariablesIndex
	if granted {
		h.reset() // first, so that no report combines the new index with the old health
	}
	change := func(rec *record) {
		rec.assign(*next)
		if granted {
			rec.grantRestarts(a.r.cfg.timerNow(rec))
		}
	}
	a.saveOrKeepInMemory(ctx, change)
}

// saveOrFail persists a change before the caller acts on it, retrying on disk errors. If ctx is canceled or all
// attempts fail, it returns an error and the change is not applied.
func (a *alloc) saveOrFail(ctx context.Context, change func(*record)) error {
	for attempt := 0; ; attempt++ {
		err := a.write(change, false)
		if err == nil {
			return nil
		}
		if attempt == 0 {
			a.updateInMemory(func(rec *record) { rec.addSaveFailureEvents(err) })
		}
		a.setLastError("cannot write the allocation's record, retrying: %v", err)
		if attempt == maxSaveAttempts-1 {
			return fmt.Errorf("write the allocation's record: %w", err)
		}
		if err := pause.For(ctx, retryDelay(attempt)); err != nil {
			return err
		}
	}
}

// addSaveFailureEvents adds an event to each task whose start is blocked because the record cannot be written.
func (r *record) addSaveFailureEvents(err error) {
	for name, t := range r.Tasks {
		if t.Phase == phasePending || t.Phase == phaseStarting {
			r.setTask(name, func(t *taskRecord) {
				t.State.Events = addEvents(t.State.Events, newEvent(EventSetupFailure,
					"cannot write the allocation's record, retrying: %v", err))
			})
		}
	}
}

// saveBestEffort applies a change in memory and tries once to persist it. It is for changes that must not wait for the
// disk.
func (a *alloc) saveBestEffort(change func(*record)) {
	if err := a.write(change, true); err != nil {
		a.log.Warn("cannot write the allocation's record; keeping the change in memory", "error", err)
		a.setLastError("cannot write the allocation's record: %v", err)
	}
}

// updateInMemory applies a change without persisting it. It is for changes that may be lost.
func (a *alloc) updateInMemory(change func(*record)) {
	a.saveMu.Lock()
	rec := a.changedRecord(change)
	a.mu.Lock()
	a.rec = rec
	a.mu.Unlock()
	a.saveMu.Unlock()
	a.markDirty()
}

func (a *alloc) write(change func(*record), keepOnError bool) error {
	a.saveMu.Lock()
	rec := a.changedRecord(change)
	err := a.putLocked(rec, keepOnError)
	a.saveMu.Unlock()
	if err == nil || keepOnError {
		a.markDirty()
	}
	return err
}

func (a *alloc) put(rec *record, keepOnError bool) error {
	a.saveMu.Lock()
	err := a.putLocked(rec, keepOnError)
	a.saveMu.Unlock()
	if err == nil || keepOnError {
		a.markDirty()
	}
	return err
}

func (a *alloc) putLocked(rec *record, keepOnError bool) error {
	var err error
	if a.r.cfg.fault != nil {
		err = a.r.cfg.fault("save")
	}
	if err == nil {
		err = writeRecord(a.dir, rec, !a.r.cfg.NoSync)
	}
	if err == nil && a.r.cfg.fault != nil {
		err = a.r.cfg.fault("saved")
	}
	if err != nil && !keepOnError {
		return wrapDiskFull(err)
	}
	a.mu.Lock()
	a.rec = rec
	if err == nil {
		a.lastError = ""
	}
	a.mu.Unlock()
	return wrapDiskFull(err)
}

// wrapDiskFull adds a suggested fix to an error caused by a full disk. It returns other errors unchanged.
func wrapDiskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w (the disk of the data directory is full: free some space)", err)
	}
	return err
}

// markDirty queues the allocation for the next report and wakes everything that waits for its record.
func (a *alloc) markDirty() {
	a.r.mu.Lock()
	a.r.outbox.add(a)
	a.r.mu.Unlock()
	a.r.signalReport()
	a.recordChanged.notify()
	a.notifyPluginHost()
	a.wake()
}

// wake makes the allocation's goroutine reevaluate its state.
func (a *alloc) wake() {
	select {
	case a.wakeCh <- struct{}{}:
	default:
	}
}

func (a *alloc) setLastError(format string, args ...any) {
	lastError := a.secrets.hide(fmt.Sprintf(format, args...))
	a.mu.Lock()
	a.lastError = lastError
	a.mu.Unlock()
	if a.record() != nil {
		a.markDirty()
	}
}

// retry calls fn with backoff until it succeeds. It returns false if ctx is canceled first.
func (a *alloc) retry(ctx context.Context, description string, fn func(context.Context) error) bool {
	for attempt := 0; ; attempt++ {
		if ctx.Err() != nil {
			return false
		}
		err := fn(ctx)
		if err == nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		// No condition: the overview reports an allocation that does not start or stop, with this error.
		a.log.Warn("retrying", "what", description, "error", err)
		a.setLastError("%s, retrying: %v", description, err)
		if pause.For(ctx, retryDelay(attempt)) != nil {
			return false
		}
	}
}
