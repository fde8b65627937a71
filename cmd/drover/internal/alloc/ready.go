package alloc

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// notReady returns the allocations that should be ready but are not, excluding terminal allocations, and batch
// allocations unless they wait for a variable or a volume.
func notReady(allocs []api.AllocListItem) []api.AllocListItem {
	return slices.DeleteFunc(slices.Clone(allocs), func(x api.AllocListItem) bool {
		return x.DesiredStatus != state.DesiredRun || IsTerminal(x) ||
			(x.NotReady == "" || state.RunsToEnd(x.JobType)) && awaitedInput(x) == ""
	})
}

// awaitedInput describes the variable, volume or token that a task of an allocation waits for, or returns "".
func awaitedInput(x api.AllocListItem) string {
	waiting := []string{state.TaskEventMissing, state.TaskEventWaitingForVolume, state.TaskEventWaitingForIdentity}
	for _, name := range slices.Sorted(maps.Keys(x.TaskStates)) {
		events := x.TaskStates[name].Events
		if n := len(events); n > 0 && slices.Contains(waiting, events[n-1].Type) {
			return fmt.Sprintf("its task %q is waiting: %s", name, events[n-1].Message)
		}
	}
	return ""
}

// HasCriticalCheck reports whether any health check of an allocation is critical.
func HasCriticalCheck(x api.AllocListItem) bool {
	for _, t := range x.TaskStates {
		if slices.ContainsFunc(t.Checks, func(c state.CheckState) bool { return c.Status == state.CheckCritical }) {
			return true
		}
	}
	return false
}

// WriteNotReady prints why allocations are not ready.
func WriteNotReady(w io.Writer, allocs []api.AllocListItem) {
	writeAllocSection(w, "Not Ready", notReady(allocs), func(x api.AllocListItem) string {
		return cmp.Or(awaitedInput(x), SimplifyCheckNames(x.NotReady))
	})
}

// WriteStaleVariables prints the allocations that still use an old value of a variable.
func WriteStaleVariables(w io.Writer, allocs []api.AllocListItem) {
	stale := slices.DeleteFunc(slices.Clone(allocs), func(x api.AllocListItem) bool {
		return len(x.StaleVariables) == 0
	})
	writeAllocSection(w, "Stale Variables", stale, func(x api.AllocListItem) string {
		return "is using an old value of " + strings.Join(x.StaleVariables, ", ")
	})
}

// writeAllocSection prints a titled section with one line for each of the first MaxReasons allocations. It sorts allocs
// by name in place.
func writeAllocSection(w io.Writer, title string, allocs []api.AllocListItem, describe func(api.AllocListItem) string) {
	if len(allocs) == 0 {
		return
	}
	slices.SortStableFunc(allocs, func(a, b api.AllocListItem) int { return strings.Compare(a.Name, b.Name) })
	fmt.Fprintf(w, "\n%s\n", title)
	for _, x := range allocs[:min(len(allocs), MaxReasons)] {
		fmt.Fprintf(w, "  %s (%s) on %s: %s\n", x.Name, cli.ShortID(x.ID, false), x.NodeName,
			cli.OneLine(describe(x)))
	}
	if omitted := len(allocs) - MaxReasons; omitted > 0 {
		fmt.Fprintf(w, "  and %s\n", cli.Plural(omitted, "other allocation"))
	}
}

// readinessFields returns the `alloc status` key/value pairs for readiness and stale variables.
func readinessFields(x *api.AllocView) (pairs []string) {
	switch {
	case x.ClientStatus == state.ClientComplete, x.ClientStatus == state.ClientFailed, state.RunsToEnd(x.JobType):
	case x.Ready:
		pairs = append(pairs, "Ready", "yes")
	case x.NotReady != "":
		pairs = append(pairs, "Ready", "no: "+SimplifyCheckNames(x.NotReady))
	}
	if len(x.StaleVariables) > 0 {
		pairs = append(pairs, "Stale Variables", strings.Join(x.StaleVariables, ", "))
	}
	return pairs
}
