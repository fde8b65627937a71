package apply

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// checklist is what remains to be done before a set of job files runs.
type checklist struct {
	invalid       []invalidFile
	prerequisites []state.Prerequisite // sorted by kind
	warned        int                  // number of valid files that have warnings
	complete      bool                 // no error interrupted the checks
}

// write prints the checklist. Commands and configuration are on lines of their own, so that they can be copied.
func (l *checklist) write(w io.Writer) {
	n := len(l.invalid) + len(l.prerequisites)
	switch {
	case n > 0:
		fmt.Fprintf(w, "\nChecklist: %s to do before the jobs run.\n", cli.Plural(n, "thing"))
	case l.complete:
		fmt.Fprintln(w, "Checklist: the cluster has everything that the jobs need.")
	}
	if len(l.invalid) > 0 {
		fmt.Fprintln(w, "\nJob files to fix or remove")
	}
	for _, f := range l.invalid {
		fmt.Fprintf(w, "- %s\n", strings.ReplaceAll(f.problem, "\n", "\n  "))
	}
	configures := false
	for i, p := range l.prerequisites {
		if i == 0 || p.Kind != l.prerequisites[i-1].Kind {
			fmt.Fprintf(w, "\n%s\n", heading(p.Kind))
		}
		fmt.Fprintf(w, "- %s: %s\n", jobNames(p.Jobs), p.Summary)
		for line := range strings.Lines(p.Config + p.Command) {
			fmt.Fprintf(w, "    %s\n", strings.TrimSuffix(line, "\n"))
		}
		configures = configures || p.Config != ""
	}
	l.writeNotes(w, configures, n > 0)
}

func (l *checklist) writeNotes(w io.Writer, configures, separate bool) {
	var notes []string
	if configures {
		notes = append(notes, "Put agent configuration in a new file in /etc/drover.d on the node, and restart the "+
			"agent. Its tasks keep running.",
			"An agent that was not installed with --service reads that directory only with --config /etc/drover.d.")
	}
	if slices.ContainsFunc(l.prerequisites, createsVolume) {
		notes = append(notes, "A new volume belongs to root. If its task runs as another user, such as its image's "+
			"USER, add --uid and --gid.")
	}
	if l.warned > 0 {
		notes = append(notes, fmt.Sprintf("Also read the warnings above, about %s.", cli.Plural(l.warned,
			"job file")))
	}
	if len(notes) > 0 && separate {
		fmt.Fprintln(w)
	}
	for _, note := range notes {
		fmt.Fprintln(w, note)
	}
}

// createsVolume reports whether an entry creates a directory volume without an owner.
func createsVolume(p state.Prerequisite) bool {
	return p.Kind == state.PrerequisiteVolume && strings.Contains(p.Command, " --node ") &&
		!strings.Contains(p.Command, " --uid ")
}

// heading returns the title of the entries of one kind.
func heading(kind string) string {
	if kind == prerequisitePlacement {
		return "Placement"
	}
	return cli.UpperFirst(kind) + "s"
}

// jobNames names the first few jobs and counts the rest.
func jobNames(jobs []state.JobKey) string {
	const shown = 4
	var names []string
	for _, j := range jobs[:min(len(jobs), shown)] {
		if j.Namespace == api.DefaultNamespace {
			names = append(names, j.ID)
		} else {
			names = append(names, j.Namespace+"/"+j.ID)
		}
	}
	if len(jobs) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(jobs)-shown)
	}
	return strings.Join(names, ", ")
}
