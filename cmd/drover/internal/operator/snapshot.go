package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
	"github.com/drover-io/drover/state"
)

func newSnapshotSave(a *cli.App) *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:   "save <file>",
		Short: "Save a snapshot of the cluster state",
		Long: `Save a snapshot of the cluster state to a file, or to standard output (-). An existing
file is replaced only when the new snapshot is complete. Two snapshots of the same
state are byte-for-byte identical.

Keys and tokens in the snapshot are encrypted. To restore them, you also need the
output of "drover operator recovery-code".`,
		Example: `  drover operator snapshot save backup.snap
  drover operator snapshot save - | gzip > backup.snap.gz
  drover operator snapshot save --stale backup.snap   # without a leader`,
		Args: cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			r, meta, err := c.SaveSnapshot(ctx, stale)
			if err != nil {
				return err
			}
			defer func() { _ = r.Close() }() // read-only
			p := a.NewProgressReader(r, 0)
			if args[0] == "-" {
				return saveToStream(a.ByteStream(a.Out), p)
			}
			n, err := saveToFile(args[0], p)
			p.Done()
			if err != nil {
				return fmt.Errorf("save snapshot: %w", err)
			}
			if stale && meta.LastContact > 0 {
				fmt.Fprintf(a.Err, "Warning: the server lost contact with the leader %s ago; later changes are not "+
					"in the snapshot.\n",
					meta.LastContact.Round(time.Second))
			}
			_, err = fmt.Fprintf(a.Out, "Saved the state at index %d to %s (%d bytes).\n", meta.Index, args[0], n)
			return err
		}),
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "allow any server to respond, even without a leader")
	return cmd
}

// saveToStream writes a snapshot to w and verifies that it is complete.
func saveToStream(w io.Writer, r io.Reader) error {
	pr, pw := io.Pipe()
	checked := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		_, err := state.CountRecords(pr)
		_ = pr.CloseWithError(err) // passes the error to the writer
		checked <- err
	})
	_, err := io.Copy(w, io.TeeReader(r, pw))
	_ = pw.Close() // never fails
	wg.Wait()
	if checked := <-checked; err == nil && checked != nil {
		err = checked
	}
	if err != nil {
		return fmt.Errorf("save snapshot: %w; the output is incomplete", err)
	}
	return nil
}

// saveToFile writes a snapshot to a temporary file, verifies it, and renames it to path. It does not use
// atomicfile, because it must read the temporary file back before the rename.
func saveToFile(path string, r io.Reader) (n int64, err error) {
	part := path + ".part"
	f, err := os.OpenFile(part, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600) // jobs may contain secrets
	if err != nil {
		return 0, err
	}
	n, err = io.Copy(f, r)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		_, err = inspectSnapshot(part) // detect a truncated download
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(part, path)
	}
	if err != nil {
		return n, errors.Join(err, os.Remove(part))
	}
	return n, nil
}

func newSnapshotRestore(a *cli.App) *cobra.Command {
	var yes bool
	var code func() string
	cmd := &cobra.Command{
		Use:   "restore <file>",
		Short: "Restore a snapshot of the cluster state",
		Long: `Replace the cluster state with a snapshot. Anything that is not in the snapshot is
lost. No allocations are stopped until their nodes have reported their state. A
corrupt file is rejected and changes nothing. The command prompts for
confirmation if the cluster has jobs.

The snapshot can come from another cluster. This cluster keeps its identity and runs
the jobs on its own nodes. The other cluster's nodes are listed as down, and their
allocations keep running. To also restore that cluster's variables, policies and
tokens, pass its recovery code.`,
		Example: `  drover operator snapshot restore backup.snap
  zcat backup.snap.gz > backup.snap && drover operator snapshot restore backup.snap`,
		Args: cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			v, err := inspectSnapshot(args[0])
			if err != nil {
				return err
			}
			if !yes && mayHaveJobs(ctx, c) {
				if err := a.Confirm(fmt.Sprintf(
					"The cluster has jobs. Replace its state with %s (%s, last changed %s)?",
					args[0], cli.Plural(v.Jobs, "job"), cli.Time(v.LatestTime))); err != nil {
					return err
				}
			}
			return restoreFrom(ctx, a, c, args[0], code(), v)
		}),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	code = daemon.AddRecoveryCodeFlag(a, cmd)
	return cmd
}

// mayHaveJobs reports whether the cluster has jobs. It returns true if the jobs cannot be listed.
func mayHaveJobs(ctx context.Context, c *api.Client) bool {
	jobs, _, err := c.Jobs(ctx, api.QueryOptions{Namespace: api.AllNamespaces, PerPage: 1, Stale: true})
	return err != nil || len(jobs) > 0
}

func restoreFrom(ctx context.Context, a *cli.App, c *api.Client, path, code string, v snapshotView) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only
	p := a.NewProgressReader(f, v.Bytes)
	result, err := c.RestoreSnapshotWith(ctx, p, v.Bytes, code)
	p.Done()
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Restored the state at index %d from %s: %s, %s.\nNo allocations are stopped until their "+
		"nodes have reported their state.\n",
		v.Index, path, cli.Plural(v.Jobs, "job"), cli.Plural(v.Allocs, "allocation"))
	writeLockedVariables(a.Out, result.Locked)
	if result.Tokens+result.Issuers > 0 {
		fmt.Fprint(a.Out, daemon.RevokedTokensWarning(v.LatestTime))
	}
	if self, err := c.AgentSelf(ctx); err == nil && self.ClusterID != v.ClusterID {
		_, err = fmt.Fprintf(a.Out, "The snapshot is from cluster %s; cluster %s runs its jobs on its own nodes.\n",
			v.ClusterID, self.ClusterID)
		return err
	}
	return nil
}

// snapshotView describes a snapshot.
type snapshotView struct {
	ClusterID  string
	Index      uint64
	Level      int
	Generation uint64
	Jobs       int
	Nodes      int
	Allocs     int
	LatestTime int64 // newest timestamp, in nanoseconds since the Unix epoch
	Bytes      int64 // size of the file
	Records    []state.RecordCount
	JobIDs     []state.JobKey
}

func newSnapshotInspect(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ClusterID"}
	var jobs bool
	cmd := &cobra.Command{
		Use:   "inspect <file>",
		Short: "Verify a snapshot and show its contents",
		Example: `  drover operator snapshot inspect backup.snap
  drover operator snapshot inspect --jobs backup.snap
  drover operator snapshot inspect --json backup.snap`,
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			v, err := inspectSnapshot(args[0])
			if err != nil {
				return err
			}
			return s.Print(a.Out, v, func(w io.Writer) error { return printSnapshot(w, v, jobs) })
		},
	}
	s.AddFlags(cmd)
	cmd.Flags().BoolVar(&jobs, "jobs", false, "list the jobs in the snapshot")
	return cmd
}

func printSnapshot(w io.Writer, v snapshotView, jobs bool) error {
	if err := cli.WriteKeyValues(w,
		"Cluster ID", v.ClusterID, "Index", strconv.FormatUint(v.Index, 10), "Level", strconv.Itoa(v.Level),
		"Generation", strconv.FormatUint(v.Generation, 10), "Jobs", strconv.Itoa(v.Jobs),
		"Nodes", strconv.Itoa(v.Nodes), "Allocations", strconv.Itoa(v.Allocs),
		"Newest Change", cli.Time(v.LatestTime), "Size", fmt.Sprintf("%d bytes", v.Bytes),
	); err != nil {
		return err
	}
	var rows [][]string
	for _, r := range v.Records {
		rows = append(rows, []string{r.Kind, strconv.Itoa(r.Count), fmt.Sprintf("%d bytes", r.Bytes)})
	}
	fmt.Fprintln(w)
	if err := cli.WriteTable(w, "Record|Count|Size", rows); err != nil || !jobs {
		return err
	}
	rows = nil
	for _, j := range v.JobIDs {
		rows = append(rows, []string{j.Namespace, j.ID})
	}
	fmt.Fprintln(w)
	return cli.WriteTable(w, "Namespace|Job", rows)
}

// inspectSnapshot decodes a snapshot file in the same way as a server, and returns a summary.
func inspectSnapshot(path string) (snapshotView, error) {
	f, err := os.Open(path)
	if err != nil {
		return snapshotView{}, err
	}
	defer func() { _ = f.Close() }() // read-only
	corrupt := func(err error) error {
		return fmt.Errorf("read snapshot %s: %w; the file is corrupt or not a snapshot", path, err)
	}
	snap, err := state.ReadSnapshot(f)
	if err != nil {
		return snapshotView{}, corrupt(err)
	}
	v := snapshotView{
		ClusterID: snap.ClusterID(), Index: snap.Index(), Level: snap.Level(), Generation: snap.Generation(),
		Jobs: snap.JobCount(), Nodes: snap.NodeCount(), Allocs: snap.AllocCount(),
		LatestTime: snap.Date(snap.LatestTime()),
	}
	for j := range snap.Jobs() {
		v.JobIDs = append(v.JobIDs, state.JobKey{Namespace: j.Namespace, ID: j.ID})
	}
	if v.Bytes, err = f.Seek(0, io.SeekEnd); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return snapshotView{}, err
	}
	if v.Records, err = state.CountRecords(f); err != nil {
		return snapshotView{}, corrupt(err)
	}
	return v, nil
}
