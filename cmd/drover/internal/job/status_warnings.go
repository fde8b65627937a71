package job

import (
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// writeTaskWarnings prints the distinct warnings that nodes have reported for the allocations that should run.
func writeTaskWarnings(w io.Writer, allocs []api.AllocListItem) {
	lines := map[string]bool{}
	for _, x := range allocs {
		for name, task := range x.TaskStates {
			for _, e := range task.Events {
				if e.Type == state.TaskEventWarning && shouldRun(x) {
					lines[fmt.Sprintf("group %q, task %q: %s", x.TaskGroup, name, e.Message)] = true
				}
			}
		}
	}

	for _, line := range cli.SortedKeys(lines) {
		fmt.Fprintf(w, "\nWarning: %s\n", line)
	}
}
