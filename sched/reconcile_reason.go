package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// stopReason is why an allocation is stopped. The zero value is no reason: the allocation stays.
type stopReason struct {
	text  string
	cause state.StopCause // set if a later decision depends on the reason
}

func (r stopReason) stops() bool { return r != stopReason{} }

// because returns a reason that is only displayed.
func because(format string, args ...any) stopReason {
	return stopReason{text: fmt.Sprintf(format, args...)}
}

func jobWasStopped() stopReason {
	return stopReason{"job was stopped", state.StopCause{Code: cause.JobStopped}}
}

func countWasLowered(group string) stopReason {
	return stopReason{fmt.Sprintf("count of group %s was lowered", group), state.StopCause{Code: cause.CountLowered}}
}

func replacedBy(v *state.Job) stopReason {
	text := fmt.Sprintf("replaced by job version %d", v.Version)
	return stopReason{text, state.StopCause{Code: cause.Replaced, Version: v.Version}}
}
