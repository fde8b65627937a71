package checkstatus

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// A check that changes holdChanges times within holdWithin keeps its worse status until it has been better for holdFor.
// Every change reaches every node, and clients would see a service that comes and goes.
const (
	holdChanges = 3
	holdWithin  = time.Minute
	holdFor     = 30 * time.Second
)

// flapping is the recent history of a check's undamped status.
type flapping struct {
	since   time.Duration   // of the latest change
	changes []time.Duration // the latest holdChanges changes
	worse   bool            // the latest change was for the worse
	held    bool            // improvements are held back
}

// damp derives the status from the undamped one, whose previous value is was.
func (t *Tracker) damp(was string, age time.Duration) {
	if t.found != was {
		t.since = age
		t.noteChange(severity(t.found) > severity(was), was == state.CheckPending)
	}
	better := severity(t.found) < severity(t.status)
	switch {
	case t.held && better && age-t.since >= holdFor:
		t.held, t.changes = false, nil
	case len(t.changes) == holdChanges && age-t.changes[0] <= holdWithin:
		t.held = true
	}
	if !t.held || !better {
		t.status = t.found
	}
	if t.held {
		t.output = fmt.Sprintf("it changed %d times within %s, and stays so until it has passed for %s; now it is %s: "+
			"%s", holdChanges, holdWithin, holdFor, t.found, t.output)
	}
}

// noteChange records a change. Two steps in one direction count once, and the first result does not count.
func (f *flapping) noteChange(worse, first bool) {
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
