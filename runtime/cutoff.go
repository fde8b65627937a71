package runtime

import (
	"slices"
	"time"
)

// CutOff ends the allocations that are not to run for so long without contact to the servers.
func (r *Runner) CutOff(silent time.Duration) {
	for _, a := range r.lasting() {
		rule := a.record().group().Disconnect
		if rule == nil || rule.StopOnClientAfter <= 0 || silent < rule.StopOnClientAfter {
			continue
		}
		a.note(func(rec *record) {
			rec.Fault = fault{EventCutOff, "stopped by its node, which had no contact to the servers for " +
				short(rule.StopOnClientAfter)}
		})
	}
}

// NeedsContact reports whether an allocation on this node has stop_on_client_after.
func (r *Runner) NeedsContact() bool {
	return slices.ContainsFunc(r.lasting(), func(a *alloc) bool {
		rule := a.record().group().Disconnect
		return rule != nil && rule.StopOnClientAfter > 0
	})
}
