package alloc

import (
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// Crash holds the output of the most recently failed allocation of a job.
type Crash struct {
	AllocID  string
	Name     string
	NodeName string
	Tasks    map[string]*state.CrashTail
}

// ReadCrash returns how the newest of the failed allocations exited, or nil if that is unknown.
func ReadCrash(failed []api.AllocListItem, read func(id string) (*api.AllocView, error)) (*Crash, error) {
	if len(failed) == 0 {
		return nil, nil
	}
	x := failed[0]
	row, err := read(x.ID)
	if cli.IsNotFound(err) {
		return nil, nil // the allocation was garbage collected after it was listed
	}
	if err != nil {
		return nil, err
	}
	c := &Crash{AllocID: x.ID, Name: x.Name, NodeName: x.NodeName, Tasks: map[string]*state.CrashTail{}}
	for name, ts := range row.TaskStates {
		if ts.Failed && ts.Crash != nil {
			c.Tasks[name] = ts.Crash
		}
	}
	if len(c.Tasks) == 0 {
		return nil, nil
	}
	return c, nil
}

// Print prints the last output of the failed tasks.
func (c *Crash) Print(w io.Writer) {
	if c == nil {
		return
	}
	for _, name := range cli.SortedKeys(c.Tasks) {
		if t := c.Tasks[name]; len(t.Stderr) > 0 || len(t.Stdout) > 0 {
			fmt.Fprintf(w, "  last output of task %q of %s:\n", name, c.Name)
			writeOutput(w, "    ", t)
		}
	}
}

// writeCrash prints the reason for a task's last failure and its final output.
func writeCrash(w io.Writer, name string, t *state.CrashTail) {
	if t == nil {
		return
	}
	fmt.Fprintf(w, "\nLast failure of task %q, %s: %s\n", name, cli.Time(t.Time), SimplifyCheckNames(t.Reason))
	if len(t.Stderr) == 0 && len(t.Stdout) == 0 {
		fmt.Fprintln(w, "  no output, or no permission to read logs")
	}
	writeOutput(w, "  ", t)
}

// writeOutput prints the last lines of each stream. The lines are already safe for a terminal; see state.CrashTail.
func writeOutput(w io.Writer, indent string, t *state.CrashTail) {
	for _, line := range t.Stdout {
		fmt.Fprintf(w, "%sstdout  %s\n", indent, line)
	}
	for _, line := range t.Stderr {
		fmt.Fprintf(w, "%sstderr  %s\n", indent, line)
	}
}
