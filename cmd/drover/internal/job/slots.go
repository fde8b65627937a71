package job

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// slot represents one desired allocation, identified by name, and holds the allocation that currently fills it.
type slot struct{ alloc api.AllocListItem }

// slotsOf returns one slot per allocation name, sorted by name. A non-terminal allocation takes precedence over a
// terminal one; otherwise the newest allocation fills the slot. Canaries are ignored.
func slotsOf(allocs []api.AllocListItem) []slot {
	best := map[string]api.AllocListItem{}
	for _, x := range allocs {
		if x.DesiredStatus != state.DesiredRun || x.Canary {
			continue
		}
		old, known := best[x.Name]
		if !known || takesPrecedence(x, old) {
			best[x.Name] = x
		}
	}
	var out []slot
	for _, name := range cli.SortedKeys(best) {
		out = append(out, slot{best[name]})
	}
	return out
}

// takesPrecedence reports whether x rather than other fills the slot that they share.
func takesPrecedence(x, other api.AllocListItem) bool {
	if alloc.IsTerminal(x) != alloc.IsTerminal(other) {
		return !alloc.IsTerminal(x)
	}
	return x.CreateIndex > other.CreateIndex
}

// isActive reports whether an allocation is pending or running on a reachable node.
func isActive(x api.AllocListItem) bool {
	return x.ClientStatus == state.ClientPending || x.ClientStatus == state.ClientRunning
}

// hasExited reports whether the tasks of an allocation have exited, and are not meant to run again.
func hasExited(job *state.Job, x api.AllocListItem) bool {
	return verdict.HasExited(job.Group(x.TaskGroup), x.TaskStates)
}
