package health

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// checkEarlyRuns warns about a periodic job that skips scheduled times after the date was set back.
func (o *overview) checkEarlyRuns(j *state.Job) {
	const maxWarnings = 10
	if o.earlyRuns == maxWarnings || !o.snap.RanEarly(j, o.out.Now) {
		return
	}
	o.earlyRuns++

	why := "The leader's clock was set back, and no scheduled time runs twice."
	if next := o.snap.NextSlot(j, o.out.Now); !next.IsZero() {
		why += fmt.Sprintf(" The schedule continues at %s UTC.", next.UTC().Format(time.DateTime))
	}
	o.warn(state.Problem{
		Kind: state.ProblemFailing, Subject: subjectOf(j),
		What: "the next scheduled run has already taken place", Why: why,
	})
}

// checkOmittedRun warns about a scheduled time that was given up, until the job runs again.
func (o *overview) checkOmittedRun(j *state.Job) {
	slot := o.snap.OmittedSlot(j, o.out.Now)
	if slot.IsZero() {
		return
	}

	o.warn(state.Problem{
		Kind: state.ProblemFailing, Subject: subjectOf(j), What: "a scheduled run may be missing",
		Why: fmt.Sprintf("After a restore or a jump of the date, the cluster cannot tell whether the run of %s UTC "+
			"is still needed, and skips it.", slot.UTC().Format(time.DateTime)),
		Suggestions: []state.Suggested{{Text: "If needed, start a run", Command: jobCommand("periodic force", j)}},
	})
}
