package runtime

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// Orders is the leader's desired state for allocations of this node. Allocations that are in no list are left alone.
type Orders struct {
	Run  []Assigned // start or keep running
	Stop []string   // stop and report, but keep the directory
	Gone []string   // stop and remove everything permanently
	Rush []string   // subset of Stop that skips its shutdown_delay
}

// Assigned is an allocation with the version of the job that it runs.
type Assigned struct {
	Alloc *state.Alloc
	Job   *state.Job
	// Volumes determines how volume names resolve. The value in the first order is kept. It is nil in the
	// records of allocations that were placed below feature level 4.
	Volumes *state.VolumeScope
	Images  *state.ImageScope // likewise, determines which cached images may be used
	Moved   bool              // likewise: its slot last ran on another node, so image volumes here are outdated
}

// reportAgainInterval is the minimum time between repeated reports of a finished allocation.
const reportAgainInterval = 30 * time.Second

// Obey applies the leader's orders. It returns immediately, and Run does the work. Orders accumulate: a stop or removal
// cannot be revoked.
func (r *Runner) Obey(o Orders) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, as := range o.Run {
		if err := as.validate(); err != nil {
			r.log.Error("refusing to run an invalid allocation", "error", err)
			continue
		}
		r.assign(as)
	}
	for _, id := range o.Stop {
		r.stopAlloc(id, desiredStop)
	}
	for _, id := range o.Gone {
		r.stopAlloc(id, desiredRemove)
	}
	for _, id := range o.Rush {
		if a, ok := r.allocs[id]; ok {
			a.skipShutdownDelay()
		}
	}
	r.wake()
}

func (r *Runner) assign(as Assigned) {
	if as.Alloc.TerminalClient() {
		return // this node has already reported it as terminal
	}
	if as.Alloc.NodeID != r.cfg.NodeID {
		r.log.Error("refusing to run an allocation of another node", "alloc", as.Alloc.ID, "node", as.Alloc.NodeID)
		return
	}
	a, ok := r.allocs[as.Alloc.ID]
	if !ok {
		a = newAlloc(r, as.Alloc.ID)
		r.allocs[a.id] = a
	}
	if a.desired != desiredRun {
		return
	}
	rec := a.record()
	if rec != nil && rec.Ended {
		r.reportAgain(a) // the leader missed the report or was restored from an older snapshot
		return
	}
	a.confirm()
	if rec == nil || !rec.matches(as) {
		a.pendingUpdate = &as
		a.signalUpdate()
	}
}

func (r *Runner) stopAlloc(id string, w desiredState) {
	if validateDirName(id) != nil {
		return
	}
	a, ok := r.allocs[id]
	if !ok {
		if w == desiredRemove && !r.driversHave(id) {
			return
		}
		a = newAlloc(r, id)
		r.allocs[id] = a
	}
	if rec := a.record(); rec != nil && rec.Ended && w == desiredStop {
		r.reportAgain(a)
		return
	}
	a.setDesired(w)
}

// reportAgain repeats the acknowledged report of a finished allocation that the leader still lists. It is rate limited,
// because the order may just have crossed the report.
func (r *Runner) reportAgain(a *alloc) {
	if !r.outbox.isDirty(a) && time.Since(a.changedAt) >= reportAgainInterval {
		r.outbox.add(a)
		r.signalReport()
	}
}

// Found returns the IDs of all allocations that have a directory or a driver task on the node, including those without
// a record. The leader decides what happens to each.
func (r *Runner) Found() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := map[string]struct{}{}
	for id := range r.allocs {
		ids[id] = struct{}{}
	}
	for _, inv := range r.drivers {
		inv.addAllocs(ids)
	}
	return slices.Sorted(maps.Keys(ids))
}

func (r *Runner) driversHave(id string) bool {
	for _, inv := range r.drivers {
		if inv.hasAlloc(id) {
			return true
		}
	}
	return false
}

// validate rejects an assignment that cannot run, or whose names would escape the allocation's directory.
func (as Assigned) validate() error {
	if as.Alloc == nil || as.Job == nil {
		return fmt.Errorf("the order has no allocation or no job")
	}
	if err := validateDirName(as.Alloc.ID); err != nil {
		return fmt.Errorf("allocation ID: %w", err)
	}
	for _, g := range as.Job.TaskGroups {
		if g.Name != as.Alloc.TaskGroup {
			continue
		}
		for _, t := range g.Tasks {
			if err := validateDirName(t.Name); err != nil || t.Name == sharedName {
				return fmt.Errorf("allocation %s: task name %q is not a valid directory name", as.Alloc.ID, t.Name)
			}
		}
		if len(g.Tasks) > 0 {
			return nil
		}
	}
	return fmt.Errorf("allocation %s: job %s version %d has no tasks in group %q", as.Alloc.ID, as.Job.ID,
		as.Job.Version, as.Alloc.TaskGroup)
}

func validateDirName(s string) error {
	if s == "" || strings.HasPrefix(s, ".") || strings.ContainsAny(s, "/\x00") || len(s) > 128 {
		return fmt.Errorf("%q is not a valid directory name", s)
	}
	return nil
}

// Local is an allocation that has not been cleaned up on this node, as the leader assigned it.
type Local struct {
	*state.Alloc
	Group *state.TaskGroup // from the job version that the allocation runs
	Job   *state.Job       // that version
}

// Assigned returns the allocations on this node that have not been cleaned up.
func (r *Runner) Assigned() []Local {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []Local
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && !rec.Ended {
			out = append(out, Local{rec.Alloc, rec.group(), rec.Job})
		}
	}
	return out
}

// Remark adds an event to all tasks of an allocation, if it is on this node.
func (r *Runner) Remark(allocID, kind, message string) {
	if a, err := r.alloc(allocID); err == nil && a.record() != nil {
		a.emitEvent("", kind, message)
	}
}

// CutOff fails the allocations whose stop_on_client_after has elapsed, given how long the node has been disconnected
// from the servers.
func (r *Runner) CutOff(disconnected time.Duration) {
	for _, a := range r.nonStoppingAllocs() {
		rule := a.record().group().Disconnect
		if rule == nil || rule.StopOnClientAfter <= 0 || disconnected < rule.StopOnClientAfter {
			continue
		}
		a.saveBestEffort(func(rec *record) {
			rec.Fault = fault{EventCutOff, "stopped because the node could not reach the servers for " +
				formatDuration(rule.StopOnClientAfter)}
		})
	}
}

// NeedsContact reports whether an allocation on this node has stop_on_client_after.
func (r *Runner) NeedsContact() bool {
	return slices.ContainsFunc(r.nonStoppingAllocs(), func(a *alloc) bool {
		rule := a.record().group().Disconnect
		return rule != nil && rule.StopOnClientAfter > 0
	})
}
