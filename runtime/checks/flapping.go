package checks

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// A check that changes status holdChanges times within holdWithin is flapping. It keeps its worse status until it has
// been better for holdFor. Without this damping, every change would be sent to every node, and clients would see the
// endpoint appear and disappear. Tracker.Cause still follows the results, so that a service without other endpoints
// can use this one while it passes.
const (
	holdChanges = 3
	holdWithin  = time.Minute
	holdFor     = 30 * time.Second
)

// flapping is the recent history of a check's undamped status.
type flapping struct {
	since   time.Duration   // time of the latest change
	changes []time.Duration // times of the latest holdChanges changes
	worse   bool            // the latest change was for the worse
	held    bool            // improvements are held back
}

// damp updates the damped status from the raw status. prev is the previous raw status.
func (t *Tracker) damp(prev string, age time.Duration) {
	if t.rawStatus != prev {
		t.since = age
		t.recordChange(severity(t.rawStatus) > severity(prev), prev == state.CheckPending)
	}
	better := severity(t.rawStatus) < severity(t.status)
	switch {
	case t.held && better && age-t.since >= holdFor:
		t.held, t.changes = false, nil
	case len(t.changes) == holdChanges && age-t.changes[0] <= holdWithin:
		t.held = true
	}
	if !t.held || !better {
		t.status = t.rawStatus
	}
	if t.held {
		t.output = fmt.Sprintf("check is flapping (%d changes within %s) and keeps its status until it has passed "+
			"for %s; latest result is %s: %s", holdChanges, holdWithin, holdFor, t.rawStatus, t.output)
	}
}

// recordChange records a status change. Consecutive changes in the same direction count as one, and the first result
// does not count.
func (f *flapping) recordChange(worse, first bool) {
	switch {
	case first:
	case len(f.changes) > 0 && f.worse == worse:
		f.changes[len(f.changes)-1] = f.since
	default:
		f.changes = append(f.changes[max(0, len(f.changes)+1-holdChanges):], f.since)
	}
	f.worse = worse
}

func severity(status string) int {
	switch status {
	case state.CheckPassing:
		return 0
	case state.CheckWarning:
		return 1
	}
	return 2
}
