package job

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// Difference is the difference between two stored versions of a job.
type Difference struct {
	From, To uint64
	Diff     []state.DiffLine
	Settings []deploy.Change `json:",omitempty"`

	before, after *state.Job
}

// Compare reads the difference between two stored versions of a job.
func Compare(ctx context.Context, c *api.Client, namespace, id string, from, to uint64) (*Difference, error) {
	resp, _, err := c.CompareJobVersions(ctx, id, from, api.QueryOptions{Namespace: namespace})
	if err != nil {
		return nil, err
	}

	d := &Difference{From: from, To: to}
	for _, v := range historyOf(resp, true) {
		if v.Version == from {
			d.before = v.Job
		}
		if v.Version == to {
			d.after, d.Diff, d.Settings = v.Job, v.Diff, v.Settings
		}
	}
	if d.before == nil || d.after == nil {
		return nil, fmt.Errorf("job %q no longer has versions %d and %d", id, from, to)
	}
	return d, nil
}

// Write prints the changed settings.
func (d *Difference) Write(w io.Writer, indent string) { writeChanges(w, indent, d.Settings) }

// IsKubernetesJob reports whether d.To is a converted Job, which the revert of a stack does not run again.
func (d *Difference) IsKubernetesJob() bool {
	return d.after.Origin != nil && d.after.Origin.Kind == "Job"
}

// WriteRevert prints what a revert from d.From to d.To changes besides the image, and reports whether there is any.
func (d *Difference) WriteRevert(w io.Writer) (listed bool) {
	reverted := *d.after
	reverted.InheritCount(d.before)
	keepsCount := func(group string) bool {
		now, next := d.before.Group(group), reverted.Group(group)
		return now != nil && next != nil && (next.Count == now.Count || next.Scaling.Automatic())
	}

	changes := slices.DeleteFunc(slices.Clone(d.Settings), func(c deploy.Change) bool {
		g := d.before.Group(c.Group)
		// Its older image may not read the newer data.
		keepsData := g != nil && (g.KeepsData() || len(g.Update.SnapshotVolumes()) > 0)
		return (c.Kind == deploy.KindImage && !keepsData) || (c.Kind == deploy.KindCount && keepsCount(c.Group))
	})
	if len(changes) > 0 {
		fmt.Fprintf(w, "Reverting job %q to version %d changes these settings:\n", d.after.ID, d.To)
		writeChanges(w, "  ", changes)
	}
	return len(changes) > 0
}

// WarnOfNewerData names the groups with data whose image a revert changes. Without --data they keep their data.
func (d *Difference) WarnOfNewerData(w io.Writer) {
	for _, group := range jobchange.NewerData(d.before, d.Settings) {
		fmt.Fprintf(w, "Warning: group %q of job %q gets another image, which may not read its current data. To "+
			"restore the data too, revert with --data.\n", group, d.before.ID)
	}
}

// ConfirmRevert prompts if the user can see both the list and the question. It reports whether it has prompted.
func ConfirmRevert(a *cli.App, kind, name string, version uint64) (prompted bool, err error) {
	if !cli.IsTerminal(a.In) || !cli.IsTerminal(a.Out) || !cli.IsTerminal(a.Err) {
		return false, nil
	}
	if err := a.Confirm(fmt.Sprintf("Revert %s %q to version %d?", kind, name, version)); err != nil {
		return true, fmt.Errorf("%w; nothing was reverted", err)
	}
	return true, nil
}
