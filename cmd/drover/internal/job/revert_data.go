package job

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

const (
	restorePollInterval = 250 * time.Millisecond
	// restoreWait is how long a command follows a restore unless --timeout is set. It includes downloads of images.
	restoreWait = 15 * time.Minute
	// restoreQuietTime is how long nodes may prepare a restore before the command mentions it.
	restoreQuietTime = 3 * time.Second
)

// DataRevert is the revert of a job or a stack together with its data.
type DataRevert struct {
	Kind, Namespace, Name string
	Version               *uint64 // nil lets the server choose
	Yes                   bool
	Send                  func(context.Context, string, api.DataRevertRequest,
		api.WriteOptions) (*api.DataRevertResponse, error)
	// Describe prints what else reverting to a version changes. An error ends the command.
	Describe func(version uint64) error
}

// Run describes the revert, prompts, starts it and, unless f detaches, waits until the data has been restored.
func (r *DataRevert) Run(ctx context.Context, a *cli.App, c *api.Client,
	f *MonitorOptions) (*api.ApplyResponse, error) {
	w := f.Write(r.Namespace)
	plan, err := r.Send(ctx, r.Name, api.DataRevertRequest{Version: r.Version, DryRun: true}, w)
	if errors.Is(err, api.ErrUnknownOutcome) { // a dry run writes nothing
		return nil, errors.New("the leader or a volume's node did not respond, and nothing was reverted\n  See " +
			"`drover node status`")
	} else if err != nil {
		return nil, err
	}
	if err := r.confirm(a, plan); err != nil {
		return nil, err
	}

	resp, err := r.Send(ctx, r.Name, api.DataRevertRequest{Version: r.Version, Digest: plan.Digest}, w)
	if err != nil {
		return nil, err
	}
	for _, warning := range resp.Applied.Warnings {
		fmt.Fprintln(a.Err, "Warning:", warning)
	}
	fmt.Fprintf(a.Out, "Reverting %s %q to version %d. The replaced data will be in snapshot %q.\n", r.Kind, r.Name,
		resp.Version, resp.Restore.Previous)
	if f.detach {
		return resp.Applied, nil
	}

	limit := restoreWait
	if f.Flags != nil && f.Flags.Changed("timeout") {
		limit = f.Timeout
	}
	return resp.Applied, followRestore(ctx, a, c, &resp.Restore, limit)
}

func (r *DataRevert) confirm(a *cli.App, plan *api.DataRevertResponse) error {
	if err := r.Describe(plan.Version); err != nil {
		return err
	}

	for _, v := range plan.Restore.Volumes {
		fmt.Fprintf(a.Out, "Volume %q returns to snapshot %q of %s (%s).\n", v.Name, v.Snapshot, cli.Time(v.Time),
			cli.Ago(v.Time, time.Now()))
	}
	for _, note := range plan.Notes {
		fmt.Fprintln(a.Out, cli.OneLine(note))
	}

	var names []string
	for _, k := range plan.Stops {
		name := k.ID
		if k.Namespace != r.Namespace {
			name += " in namespace " + k.Namespace
		}
		names = append(names, name)
	}
	fmt.Fprintln(a.Out, "Later writes are set aside in a new snapshot, and are not merged.")
	fmt.Fprintf(a.Out, "These jobs stop meanwhile: %s.\n", cli.OneLine(strings.Join(names, ", ")))

	if r.Yes {
		return nil
	}
	if err := a.Confirm(fmt.Sprintf("Revert %s %q to version %d, with its data?", r.Kind, r.Name,
		plan.Version)); err != nil {
		return fmt.Errorf("%w; nothing was reverted", err)
	}
	return nil
}

// followRestore prints the progress of a restore until it has ended. It outlasts the loss of a server.
func followRestore(ctx context.Context, a *cli.App, c *api.Client, r *api.SnapshotRestoreView,
	limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	first, printed := r.Volumes[0], map[string]bool{"": true}
	for start := time.Now(); r.Phase != state.RestoreDone && r.Phase != state.RestoreCanceled; {
		line := cli.OneLine(r.Problem)
		if line == "" && r.Phase == state.RestorePreparing && time.Since(start) > restoreQuietTime {
			line = "nodes are fetching the images of the reverted version, and nothing has stopped"
		}
		if !printed[line] {
			printed[line] = true
			fmt.Fprintln(a.Out, "Waiting:", line)
		}
		if pause.For(ctx, restorePollInterval) != nil {
			return fmt.Errorf("the restore has not finished; the cluster continues it\n  See `drover health`, or "+
				"cancel it with `%s`", a.CommandLine("volume restore --cancel", first.Namespace, first.Name))
		}

		switch now, err := c.SnapshotRestore(ctx, first.Name, api.QueryOptions{Namespace: first.Namespace}); {
		case errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrNotFound):
			return fmt.Errorf("cannot follow the restore, which the cluster continues: %w", err)
		case err != nil:
		case now.ID != r.ID:
			return fmt.Errorf("another restore of volume %q has started since", first.Name)
		default:
			r = now
		}
	}

	if r.Undecided {
		return fmt.Errorf("the restore was canceled while volumes were being replaced: %s\n  See `drover health`",
			cli.OneLine(r.Problem))
	} else if r.Phase == state.RestoreCanceled {
		return fmt.Errorf("the restore was canceled: %s\n  No volume has changed, and the reverted version does "+
			"not run", cli.OneLine(r.Problem))
	}
	for _, v := range r.Volumes {
		fmt.Fprintf(a.Out, "Restored volume %q. Its previous contents are in snapshot %q.\n", v.Name, r.Previous)
	}
	return nil
}

// printDataAdvice tells what has become of the data of a failed version that has run after a snapshot.
func (m *versionMonitor) printDataAdvice(ctx context.Context) {
	resp, _, err := m.client.JobVersions(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	i := 0
	if m.revertReason != "" {
		i = 1 // the rollback is the newest
	}
	if err != nil || len(resp.Versions) <= i || resp.Versions[i].Rollout == nil {
		return // the failure is reported without it
	}

	failed := resp.Versions[i]
	switch r := failed.Rollout; {
	case i > 0 && resp.Versions[0].Rollout != nil && resp.Versions[0].Rollout.Unrestored:
		_ = m.printf("The rollback has failed, and %s stays, because %s.\n", m.name(ctx, failed.Version),
			cli.OneLine(resp.Versions[0].Rollout.Description))
	case r.Undone && m.renumbered: // the reason names the snapshots, but with the job's own numbers
		_ = m.printf("Job version %d: %s.\n", resp.Versions[0].Version, cli.OneLine(resp.Versions[0].Reason))
	case r.Undone:
		_ = m.printf("Version %d: %s.\n", resp.Versions[0].Version, cli.OneLine(resp.Versions[0].Reason))
	}
	for _, s := range snaprestore.Advice(resp.Versions[0], m.app.CommandLine) {
		_ = m.printf("%s: %s\n", s.Text, cli.OneLine(s.Command))
	}
}
