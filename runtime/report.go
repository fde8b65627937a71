package runtime

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// MaxReport limits the allocations in one report, so that several reports fit in one Raft log entry.
const MaxReport = 100

// maxReportBytes limits the size of a report, because several reports share one log entry of 1 MiB.
const maxReportBytes = 256 << 10

// shortMessage is the length in bytes to which event messages are truncated if a report is too large.
const shortMessage = 200

// outbox tracks the allocations with changes that the leader has not acknowledged. Changes and reports are numbered by
// one counter, so a change that a report missed always has a higher number. It is guarded by Runner.mu.
type outbox struct {
	clock      uint64
	dirty      map[string]*alloc // changed since the last acknowledged report
	lastSeq    uint64            // sequence number of the latest report
	lastChange uint64            // newest change in that report
}

// add records that an allocation has changed.
func (o *outbox) add(a *alloc) {
	if o.dirty == nil {
		o.dirty = map[string]*alloc{}
	}
	o.clock++
	a.changeSeq, a.changedAt = o.clock, time.Now()
	o.dirty[a.id] = a
}

func (o *outbox) remove(a *alloc) { delete(o.dirty, a.id) }

func (o *outbox) isDirty(a *alloc) bool {
	_, ok := o.dirty[a.id]
	return ok
}

// take selects the allocations for the next report, oldest change first.
func (o *outbox) take() (seq uint64, allocs []*alloc, stamps []uint64) {
	if len(o.dirty) == 0 {
		return 0, nil, nil
	}
	allocs = slices.SortedFunc(maps.Values(o.dirty), func(x, y *alloc) int {
		return cmp.Compare(x.changeSeq, y.changeSeq)
	})
	allocs = allocs[:min(len(allocs), MaxReport)]
	o.clock++
	o.lastSeq, o.lastChange = o.clock, allocs[len(allocs)-1].changeSeq
	for _, a := range allocs {
		stamps = append(stamps, a.changeSeq)
	}
	return o.lastSeq, allocs, stamps
}

// truncate records that report seq includes only the changes up to lastChange, because the rest did not fit.
func (o *outbox) truncate(seq, lastChange uint64) {
	if seq == o.lastSeq {
		o.lastChange = lastChange
	}
}

// ack acknowledges the latest report. It ignores older reports, whose content the latest one includes.
func (o *outbox) ack(seq uint64) {
	if seq != o.lastSeq || seq == 0 {
		return
	}
	for id, a := range o.dirty {
		if a.changeSeq <= o.lastChange {
			delete(o.dirty, id)
		}
	}
}

// Reports returns a channel that signals when there is something to report. Signals are coalesced.
func (r *Runner) Reports() <-chan struct{} { return r.reports }

// TakeReport returns up to MaxReport allocations that changed since the last acknowledged report, and a sequence number
// that increases within one run of the agent. If more remain, Reports signals again after AckReport. An unacknowledged
// report is included in the next one. The sequence number is 0 if there is nothing to report.
func (r *Runner) TakeReport() (seq uint64, allocs []state.AllocReport) {
	r.mu.Lock()
	seq, due, stamps := r.outbox.take()
	r.mu.Unlock()
	size := 0
	for i, a := range due {
		report := a.report()
		if size += reportSize(report); size > maxReportBytes && i > 0 {
			r.mu.Lock()
			r.outbox.truncate(seq, stamps[i-1])
			r.mu.Unlock()
			break
		}
		allocs = append(allocs, report)
	}
	return seq, allocs
}

// reportSize returns the encoded size of an allocation's report.
func reportSize(r state.AllocReport) int {
	data, err := json.Marshal(r)
	if err != nil {
		return maxReportBytes // unreachable: a report is plain data
	}
	return len(data)
}

// shrinkReport reduces an allocation's report until it fits in maxReportBytes, so that long driver or task output never
// blocks a status update. In order, it shortens messages, drops crash output, drops older events and drops the list of
// variables.
func shrinkReport(r state.AllocReport) state.AllocReport {
	r.Description = truncateMessage(r.Description, maxMessage)
	for _, shrink := range []func(*state.TaskState){
		func(t *state.TaskState) {
			for i := range t.Events {
				t.Events[i].Message = truncateMessage(t.Events[i].Message, shortMessage)
			}
		},
		func(t *state.TaskState) { t.Crash = nil },
		func(t *state.TaskState) { t.Events = t.Events[max(0, len(t.Events)-3):] },
		func(t *state.TaskState) {
			if len(t.Variables) > 1 {
				t.Variables = state.UnlistedDependencies()
			}
		},
	} {
		if reportSize(r) <= maxReportBytes {
			return r
		}
		for name, t := range r.Tasks {
			shrink(&t)
			r.Tasks[name] = t
		}
	}
	return r
}

// AckReport records that the leader has received the report with this sequence number.
func (r *Runner) AckReport(seq uint64) {
	r.mu.Lock()
	r.outbox.ack(seq)
	pending := len(r.outbox.dirty) > 0
	r.mu.Unlock()
	r.acked.notify()
	if pending {
		r.signalReport()
		return
	}
	r.wake() // finished allocations can now be garbage collected
}

// ReportAll reports every allocation again. Call it after the leader's state was restored from an older snapshot.
func (r *Runner) ReportAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.allocs {
		if a.record() != nil {
			r.outbox.add(a)
		}
	}
	r.signalReport()
}

// signalReport signals the Reports channel without blocking.
func (r *Runner) signalReport() {
	select {
	case r.reports <- struct{}{}:
	default:
	}
}

// report derives the allocation's report from its current state.
func (a *alloc) report() state.AllocReport {
	a.mu.Lock()
	rec := a.rec
	lastError := a.lastError
	measured := a.health
	a.mu.Unlock()
	rep := state.AllocReport{ID: a.id, Status: state.ClientPending, Description: lastError, Health: measured.health}
	if rec == nil {
		return rep
	}
	if rep.Health == state.HealthHealthy { // the record may have changed since the measurement
		if reason, runs := a.notReadyReason(rec); reason != "" || runs != measured.runs {
			rep.Health = state.HealthStarting
		}
	}
	rep.Status, rep.Description = rec.status()
	switch {
	case rec.Ended:
	case lastError != "":
		rep.Description = lastError
	case measured.reason != "" && rec.Stop == "":
		rep.Description = measured.reason
	}
	rep.Tasks = a.taskStates(rec)
	state.BoundCrashTails(rep.Tasks)
	return shrinkReport(rep)
}

func (a *alloc) taskStates(rec *record) map[string]state.TaskState {
	var checks map[string][]state.CheckState
	if a.r.cfg.Probe != nil && rec.Final == "" {
		checks = rec.checkStates(a.r.cfg.BootID)
		a.addFailures(rec, checks)
	}
	out := make(map[string]state.TaskState, len(rec.Tasks))
	for name, tr := range rec.Tasks {
		s := tr.State
		s.Events = slices.Clone(s.Events)
		if checks != nil {
			s.Checks = checks[name]
		}
		s.Variables = tr.dependencies()
		s.ImageVolumes = a.imageVolumesOf(rec, name)
		s.Unacknowledged = rec.Watch.rulesOutWrites(tr)
		s.RestartCause, s.RestartPending = tr.pendingRestart(a.r.cfg.timerNow(rec))
		s.Restarting = tr.Restart != ""
		if tr.Phase == phaseRunning {
			s.RestartError = truncateMessage(cmp.Or(tr.TemplateError, tr.RestartError), maxMessage)
		}
		s.SizeIndex = sizeIndex(rec.Alloc)
		if rec.needsResize(name) {
			s.SizeIndex, s.ResizeError = tr.SizeIndex, tr.ResizeError
		}
		if spec := rec.task(name); spec != nil {
			s.AppliedIndex = rec.appliedIndex(spec)
		}
		out[name] = s
	}
	return out
}
