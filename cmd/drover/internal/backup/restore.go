package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
)

const (
	pollInterval = 200 * time.Millisecond
	// failureWait is how long the command waits for the leader's retries to make progress.
	failureWait = 20 * time.Second
)

// restore holds the flags of the restore command.
type restore struct {
	app       *cli.App
	out       cli.Output
	volume    string
	job       string
	req       api.BackupRestoreRequest
	at        cli.BackupTimeFlag
	detach    bool
	cancel    bool
	lostNodes bool
}

func newRestore(a *cli.App) *cobra.Command {
	r := &restore{app: a}
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Restore a volume from a backup",
		Long: `Restore a volume from its newest consistent backup, and wait for the result. With --as,
the data goes into a new volume. Otherwise the volume must be unused or deleted, and its
current contents are kept. The other volumes that its allocation writes to are restored
from the same backup. The restore continues if you interrupt the command.

With --job, all volumes that a stopped job or Compose project writes to are restored from
one backup, one after another. Do not interrupt that.

To restore a whole cluster, use ` + "`drover up --restore`" + `. That cluster waits for its old
machines until --lost-nodes declares that they are powered off and will not return. After
any restore or recovery of the cluster, that also ends the delay of singletons.`,
		Example: "  drover backup restore --volume ledger --as ledger-copy\n" +
			"  drover backup restore --volume ledger --at 2h\n" +
			"  drover backup restore --job shop\n" +
			"  drover backup restore --lost-nodes",
		Args: r.validate,
		RunE: a.WithClient(r.run),
	}

	fs := cmd.Flags()
	fs.StringVar(&r.volume, "volume", "", "`name` of the volume")
	fs.StringVar(&r.job, "job", "", "restore all volumes that this `job` writes to")
	fs.StringVar(&r.req.As, "as", "", "restore into a new volume with this `name`")
	fs.Var(&r.at, "at", "use the newest backup up to this time: a backup's ID, a time, or an age such as 2h")
	fs.StringVar(&r.req.Node, "node", "", "`node` whose data to restore, if a named volume was on several")
	fs.BoolVar(&r.req.Alone, "alone", false, "do not restore the other volumes of its allocation")
	fs.BoolVarP(&r.detach, "detach", "d", false, "do not wait for the result")
	fs.BoolVar(&r.cancel, "cancel", false, "cancel the restore into the volume")
	fs.BoolVar(&r.lostNodes, "lost-nodes", false,
		"remove the machines that have not returned to a restored cluster, and restore their volumes")
	r.out.AddJSONFlags(cmd)

	cmd.MarkFlagsMutuallyExclusive("volume", "lost-nodes")
	for _, name := range []string{"as", "at", "node", "alone"} {
		cmd.MarkFlagsMutuallyExclusive(name, "cancel", "lost-nodes")
	}
	for _, name := range []string{"volume", "as", "node", "alone", "detach", "cancel", "lost-nodes"} {
		cmd.MarkFlagsMutuallyExclusive("job", name)
	}
	return cmd
}

func (r *restore) validate(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) > 0:
		return errors.New("`drover backup restore` takes no arguments; select a volume with --volume, and a backup " +
			"with --at")
	case r.volume == "" && r.job == "" && !r.lostNodes:
		return errors.New("specify a volume with --volume; to restore a whole cluster, use `drover up --restore`")
	case r.req.As == "" && cmd.Flags().Changed("as"): // an unset shell variable must not replace the original
		return errors.New("--as is empty; omit it to restore the volume in place")
	}
	return nil
}

func (r *restore) run(ctx context.Context, c *api.Client, _ []string) error {
	switch {
	case r.lostNodes:
		return r.removeLostNodes(ctx, c)
	case r.cancel:
		res, err := c.CancelBackupRestore(ctx, r.volume, api.WriteOptions{})
		if err != nil {
			return err
		}
		return r.print(res, fmt.Sprintf("Canceled the restore of volume %s. `drover health` shows whether its jobs "+
			"still wait.", r.volume))
	}

	if !r.at.Time.IsZero() {
		r.req.At = r.at.Time.UnixNano()
	}
	if r.job != "" {
		return r.restoreJob(ctx, c)
	}

	res, err := c.RestoreBackup(ctx, r.volume, &r.req, api.WriteOptions{})
	if err != nil {
		return err
	}
	warning := res.Warning
	for line := range strings.Lines(warning) {
		fmt.Fprintf(r.app.Err, "Warning: %s.\n", strings.TrimSpace(line))
	}

	if !r.detach {
		for _, other := range r.unitOf(ctx, c, res)[1:] {
			fmt.Fprintf(r.app.Err, "Also restoring volume %s, which is written together with it.\n", other.Name)
		}
		if res, err = r.wait(ctx, c, res); err != nil {
			return err
		}
	}
	res.Warning = warning
	return r.printUnit(ctx, c, res)
}

// unitOf returns a restore, followed by the others of its unit.
func (r *restore) unitOf(ctx context.Context, c *api.Client, res *api.BackupRestore) []api.BackupRestore {
	unit := []api.BackupRestore{*res}
	if res.Unit != "" {
		all, _, err := c.BackupRestores(ctx, api.QueryOptions{Namespace: res.Namespace})
		if err != nil {
			fmt.Fprintf(r.app.Err, "Warning: cannot list the other volumes that are restored with it: %s\n", err)
		}
		unrelated := func(other api.BackupRestore) bool { return other.Unit != res.Unit || other.ID == res.ID }
		unit = append(unit, slices.DeleteFunc(all, unrelated)...)
	}
	return unit
}

func (r *restore) printUnit(ctx context.Context, c *api.Client, res *api.BackupRestore) error {
	var lines []string
	for _, member := range r.unitOf(ctx, c, res) {
		if r.detach {
			lines = append(lines, "Restoring "+restoreText(&member)+".")
		} else {
			lines = append(lines, "Restored "+restoreText(&member)+"."+previousText(&member))
		}
	}

	text := strings.Join(lines, "\n")
	if r.detach {
		text += " `drover backup status` shows the progress."
	}
	return r.print(res, text)
}

func (r *restore) print(v any, text string) error {
	return r.out.Print(r.app.Out, v, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, text)
		return err
	})
}

func (r *restore) removeLostNodes(ctx context.Context, c *api.Client) error {
	lost, err := c.RemoveLostNodes(ctx, api.WriteOptions{})
	if err != nil {
		return err
	}

	if len(lost.Names) == 0 {
		return r.print(lost, "No machine had to be removed. `drover health` shows whether singletons still wait.")
	}
	if o, err := c.Overview(ctx); err == nil && o.Cluster.Passive {
		fmt.Fprintln(r.app.Err, "No machine returns to a passive cluster. If one has survived a real loss, restore "+
			"the cluster again,\nand run `drover backup resume` before this command.")
	}
	return r.print(lost, "Removed "+cli.JoinNames(lost.Names)+". `drover backup status` shows the restores.")
}

// wait returns the restore once it is complete. It tolerates an election, and a failure that a retry overcomes.
func (r *restore) wait(ctx context.Context, c *api.Client, res *api.BackupRestore) (*api.BackupRestore, error) {
	p := newProgress(r.app)
	defer p.erase()

	var copied int64
	started := time.Now()
	for advanced := started; res.Status != api.RestoreComplete; {
		if res.Error == "" || res.Copied > copied {
			advanced, copied = time.Now(), max(copied, res.Copied)
		}
		if res.Status == api.RestoreCanceled || time.Since(advanced) > failureWait {
			return nil, restoreError(res)
		}
		if time.Since(started) > time.Second {
			p.show(restoreProgress(res))
		}

		var err error
		if res, err = pollRestore(ctx, c, res); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// pollRestore reads a restore again after a pause.
func pollRestore(ctx context.Context, c *api.Client, old *api.BackupRestore) (*api.BackupRestore, error) {
	for deadline := time.Now().Add(cli.RetryTimeout); pause.For(ctx, pollInterval) == nil; {
		all, _, err := c.BackupRestores(ctx, api.QueryOptions{Namespace: old.Namespace})
		i := slices.IndexFunc(all, func(r api.BackupRestore) bool { return r.ID == old.ID })

		switch {
		case i >= 0:
			return &all[i], nil
		case err == nil:
			return nil, fmt.Errorf("the restore of volume %s no longer exists; see `drover backup status`", old.Name)
		case !cli.IsTemporary(err) || time.Now().After(deadline):
			return nil, fmt.Errorf("cannot follow the restore, which continues: %w", err)
		}
	}
	return nil, ctx.Err()
}

func restoreError(r *api.BackupRestore) error {
	if r.Status == api.RestoreCanceled {
		return fmt.Errorf("the restore of volume %s was %s", r.Name, strings.TrimSuffix("canceled: "+r.Error, ": "))
	}

	next := fmt.Sprintf("the leader keeps trying, and jobs wait for the volume; to give up, run `%s --volume %s`",
		wording.Command("backup restore --cancel", r.Namespace), wording.ShellQuote(r.Name))
	return api.NewError(api.CodeConflict, next, "cannot restore volume %s: %s", r.Name, r.Error)
}

func restoreText(r *api.BackupRestore) string {
	text := "volume " + r.Source
	if r.Name != r.Source {
		text += " as " + r.Name
	}
	return fmt.Sprintf("%s from backup %s, with its data of %s", text, r.Backup, cli.Time(r.Time))
}

func previousText(r *api.BackupRestore) string {
	switch {
	case r.Previous == "":
		return ""
	case strings.HasPrefix(r.Previous, "/"):
		return fmt.Sprintf("\nIts previous files are in %s on node %s, until the volume is deleted or moved.",
			r.Previous, r.Node)
	}
	return "\nTo get its previous contents back, run " +
		wording.InlineCommand("volume restore", r.Namespace, r.Name, r.Previous) + "."
}

func restoreProgress(r *api.BackupRestore) string {
	switch r.Status {
	case api.RestoreWaiting:
		if r.Error != "" {
			return "waiting for newer data"
		}
		return "waiting for its old nodes"
	case api.RestorePending:
		return "waiting for a node with space"
	case api.RestoreRunning:
		text := fmt.Sprintf("restoring, %s of %s", cli.Bytes(r.Copied), cli.Bytes(r.Bytes))
		if r.Error != "" {
			text += ", after a failed attempt"
		}
		return text
	}
	return r.Status
}

func printRestores(w io.Writer, restores []api.BackupRestore) error {
	if len(restores) == 0 {
		return nil
	}

	var rows [][]string
	for _, r := range restores {
		rows = append(rows, []string{r.Name, r.Namespace, r.Backup, cli.OrDash(r.Node), restoreProgress(&r)})
	}

	fmt.Fprintln(w, "\nRestores")
	return cli.WriteTable(w, "Volume|Namespace|Backup|Node|Status", rows)
}

func restoreNotes(restores []api.BackupRestore) (lines []string) {
	for _, r := range restores {
		if r.Error != "" && r.Status != api.RestoreComplete {
			lines = append(lines, fmt.Sprintf("Volume %s was not restored: %s", volumeName(r.Namespace, r.Name),
				cli.OneLine(r.Error)))
		}
	}

	awaitsNodes := func(r api.BackupRestore) bool { return r.Status == api.RestoreWaiting && r.Error == "" }
	if slices.ContainsFunc(restores, awaitsNodes) {
		lines = append(lines, "If the old nodes will not return, run `drover backup restore --lost-nodes`.")
	}
	return lines
}
