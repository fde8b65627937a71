package apply

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
)

// An apply prints only the notes that the previous one did not have. Their IDs are in a comment of the job's stored
// source, because a change to that creates no version and restarts nothing.

const notesComment = "\n# IDs of the notes that `drover apply` has printed: "

func noteID(key, text string) string {
	return fmt.Sprintf("%.4x", sha256.Sum256([]byte(key+"\n"+text)))
}

func agentConfigID(r *compose.Result) string { return noteID("", string(r.Agent)) }

// recordOfNotes returns the comment with the IDs of a project's notes, or "" if it has none.
func recordOfNotes(r *compose.Result) string {
	var ids []string
	for _, n := range r.Notes {
		for key := range strings.SplitSeq(n.At, ", ") {
			ids = append(ids, noteID(key, n.Text))
		}
	}
	if len(r.Agent) > 0 {
		ids = append(ids, agentConfigID(r))
	}

	if len(ids) == 0 {
		return ""
	}
	return notesComment + strings.Join(ids, " ") + "\n"
}

// printedNotes returns the IDs of the notes of a job's last apply. If they cannot be read, all notes count as new.
func printedNotes(ctx context.Context, a *cli.App, jobID string) map[string]bool {
	c, err := a.Client()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	q := api.QueryOptions{Namespace: selectedNamespace(a)}
	stored, _, err := c.Job(ctx, jobID, q)
	if err != nil {
		return nil
	}
	text, _, err := c.JobSubmission(ctx, jobID, stored.Version, q)
	if err != nil {
		return nil
	}

	printed := map[string]bool{}
	_, record, _ := strings.Cut(text.Source, notesComment)
	for id := range strings.FieldsSeq(record) {
		printed[id] = true
	}
	return printed
}

// explainProject prints the project's new notes, or with --dry-run, all of them.
func (o *applyOptions) explainProject(ctx context.Context, a *cli.App) {
	all := o.project
	var printed map[string]bool
	if !o.dryRun && len(all.Notes)+len(all.Agent) > 0 {
		printed = printedNotes(ctx, a, all.Name)
	}

	fresh, omitted := &compose.Result{Name: all.Name, Agent: all.Agent}, 0
	if printed[agentConfigID(all)] {
		fresh.Agent, omitted = nil, 1
	}
	for _, n := range all.Notes {
		keys := slices.DeleteFunc(strings.Split(n.At, ", "), func(k string) bool { return printed[noteID(k, n.Text)] })
		if len(keys) > 0 {
			n.At = strings.Join(keys, ", ")
			fresh.Notes = append(fresh.Notes, n)
		} else {
			omitted++
		}
	}

	if len(fresh.Notes)+len(fresh.Agent) > 0 {
		explainConversion(a, fresh)
		fmt.Fprintln(a.Err)
	}
	if omitted > 0 {
		fmt.Fprintf(a.Err, "Omitted %s that an earlier apply printed; --dry-run shows all.\n",
			cli.Plural(omitted, "note"))
	}
}
