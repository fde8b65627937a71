package upgrade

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
	"github.com/drover-io/drover/cmd/drover/internal/release"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

const (
	// exitPartial is the exit code if some nodes must be upgraded by hand.
	exitPartial = 2
	// uploadAttempts is how often the files are uploaded if the leader changes.
	uploadAttempts = 4
)

// options holds the flags of `upgrade`.
type options struct {
	from                string
	dryRun, yes, detach bool
	batchSize           int
	readyTimeout        time.Duration
}

// NewCommand returns the `upgrade` command.
func NewCommand(a *cli.App) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "upgrade --from <path|URL>",
		Short: "Upgrade all agents of the cluster",
		Long: `Upgrade all agents without restarting a task. The command shows a plan, uploads
the new version to the leader, and follows the progress. Followers restart one at a
time, then the leader, then workers in batches. A node whose new agent does not
become ready returns to its previous binary, and the upgrade stops.

The source is the directory or URL of a release, one of its archives for Linux, or
a single binary. Nodes that were installed from a package need a release. Only this
command reads the source. It requires a management token.

The upgrade continues if the command is interrupted. It can be rolled back until
it is finalized.

Exit codes:
  0  the upgrade is complete; unreachable nodes are upgraded when they return
  1  the upgrade could not start, or has failed
  2  the upgrade is complete, but some nodes must be upgraded by hand`,
		Example: `  drover upgrade --from ./release --dry-run
  drover upgrade --from https://example.com/drover/0.8.0/
  drover upgrade --from ./drover --yes --batch-size 5`,
		SuggestFor: []string{"update"},
		Args:       cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.validate(cmd, args); err != nil {
				return err
			}
			return withClient(a, func(ctx context.Context, c *api.Client) error { return run(ctx, a, c, o) })(cmd, nil)
		},
	}

	fs := cmd.Flags()
	fs.StringVar(&o.from, "from", "", "`path` or URL of a release, an archive or a binary")
	fs.BoolVar(&o.dryRun, "dry-run", false, "only show the plan")
	fs.BoolVarP(&o.yes, "yes", "y", false, "skip the confirmation prompt")
	fs.BoolVar(&o.detach, "detach", false, "return as soon as the upgrade has started")
	fs.IntVar(&o.batchSize, "batch-size", 0, "`number` of workers that restart at once (default: a tenth of them)")
	fs.DurationVar(&o.readyTimeout, "ready-timeout", upgrade.DefaultReadyTimeout,
		"how long a new agent may take to become ready")
	cmd.AddCommand(newStatus(a), newFinalize(a), newRollback(a))
	return cmd
}

func (o options) validate(cmd *cobra.Command, args []string) error {
	badBatchSize := cmd.Flags().Changed("batch-size") && (o.batchSize < 1 || o.batchSize > upgrade.MaxBatchSize)
	switch {
	case len(args) > 0 && !strings.ContainsAny(args[0], `./\`):
		return cli.UnknownCommandError(cmd, args[0])
	case len(args) > 0 || o.from == "":
		return errors.New("name a release, an archive or a binary with --from\n  See `drover upgrade --help`")
	case badBatchSize:
		return fmt.Errorf("--batch-size must be between 1 and %d, not %d", upgrade.MaxBatchSize, o.batchSize)
	case o.readyTimeout < upgrade.MinReadyTimeout || o.readyTimeout > upgrade.MaxReadyTimeout:
		return fmt.Errorf("--ready-timeout must be between %s and %s, not %s", upgrade.MinReadyTimeout,
			upgrade.MaxReadyTimeout, o.readyTimeout)
	}
	return nil
}

func run(ctx context.Context, a *cli.App, c *api.Client, o options) error {
	progress := func(name string, r io.Reader, size int64) (io.Reader, func()) {
		fmt.Fprintf(a.Err, "Downloading %s\n", cli.OneLine(name))
		p := a.NewProgressReader(r, size)
		return p, p.Done
	}
	r, err := release.Open(ctx, o.from, release.Options{Progress: progress})
	if err != nil {
		return err
	}
	defer r.Close()

	if err := checkAgents(ctx, c); err != nil {
		return err
	}

	req := api.UpgradeRequest{Source: r.Source(), BatchSize: o.batchSize, ReadyTimeout: o.readyTimeout}
	plan, err := makePlan(ctx, c, r, req)
	if err != nil {
		return err
	}
	if err := writePlan(a.Out, r, plan, healthWarnings(ctx, c)); err != nil {
		return err
	}
	if err := writeHostAccess(ctx, a.Out, c); err != nil {
		return err
	}
	if len(plan.Errors) > 0 {
		return errors.New("the upgrade cannot start:" + bullets(plan.Errors))
	}

	if needed, err := isNeeded(ctx, c, plan); err != nil {
		return err
	} else if !needed {
		fmt.Fprintln(a.Out, "\nNo node would change.")
		if slices.ContainsFunc(plan.Nodes, isManual) && !o.dryRun {
			return cli.ExitCode(exitPartial)
		}
		return nil
	}

	writeProcedure(a.Out, plan)
	if o.dryRun {
		fmt.Fprintln(a.Out, "This was a dry run, so nothing was changed.")
		return nil
	}
	if !o.yes {
		if err := a.Confirm("Start the upgrade?"); err != nil {
			return err
		}
	}

	req.Files = plan.Files
	if err := start(ctx, a, c, r, &req); err != nil {
		return err
	}
	_ = r.Close() // frees the space early; the deferred call tries again
	return (&follower{app: a, client: c}).run(ctx, o.detach)
}

// makePlan fetches the files of a release that the cluster needs, and returns the plan for them.
func makePlan(
	ctx context.Context, c *api.Client, r *release.Release, req api.UpgradeRequest,
) (*api.UpgradePlan, error) {
	if req.Files = r.Listed(); len(req.Files) > 0 {
		draft, err := c.PlanUpgrade(ctx, &req)
		if err != nil {
			return nil, err
		}

		wanted := draft.Files
		if !slices.ContainsFunc(wanted, func(f state.UpgradeFile) bool { return f.Format == "" }) {
			wanted = req.Files // so that the next plan names what is missing
		}
		if err := r.Fetch(ctx, wanted); err != nil {
			return nil, err
		}
	}

	req.Files = r.Files
	return c.PlanUpgrade(ctx, &req)
}

func isManual(n api.UpgradePlanNode) bool { return n.Action == api.UpgradeManually }

// isNeeded reports whether a plan changes a node, or replaces an upgrade that has failed.
func isNeeded(ctx context.Context, c *api.Client, plan *api.UpgradePlan) (bool, error) {
	changes := func(n api.UpgradePlanNode) bool { return n.Action == api.UpgradeNow || n.Action == api.UpgradeOnReturn }
	if slices.ContainsFunc(plan.Nodes, changes) {
		return true, nil
	}

	last, _, err := c.Upgrade(ctx, api.QueryOptions{})
	if cli.IsNotFound(err) {
		return false, nil
	}
	return err == nil && last.Status == state.UpgradeFailed, err
}

// start uploads the files and starts the upgrade. Only the leader has the files, so an election repeats the upload.
func start(ctx context.Context, a *cli.App, c *api.Client, r *release.Release, req *api.UpgradeRequest) error {
	for attempt := 1; ; attempt++ {
		err := upload(ctx, a, c, r, req.Files)
		retry := cli.IsTemporary(err)
		if err == nil {
			_, err = c.StartUpgrade(ctx, req, api.WriteOptions{})
			retry = cli.IsNotFound(err) || errors.Is(err, api.ErrNoLeader)
		}
		if !retry || attempt == uploadAttempts || ctx.Err() != nil {
			return err
		}

		fmt.Fprintf(a.Err, "Warning: %s; uploading again\n", cli.OneLine(cli.BriefError(err)))
		if err := pause.For(ctx, time.Duration(attempt)*time.Second); err != nil {
			return err
		}
	}
}

func upload(ctx context.Context, a *cli.App, c *api.Client, r *release.Release, files []state.UpgradeFile) error {
	for _, f := range files {
		content, err := r.Content(f)
		if err != nil {
			return err
		}

		fmt.Fprintf(a.Out, "Uploading the %s for %s (%s)\n", installation(f.Format), f.Arch, cli.Bytes(f.Size))
		p := a.NewProgressReader(content, f.Size)
		err = c.UploadUpgradeFile(ctx, f, p)
		p.Done()
		if err := errors.Join(err, content.Close()); err != nil {
			return err
		}
	}
	return nil
}

// withClient returns a RunE function that calls do.
func withClient(a *cli.App, do func(context.Context, *api.Client) error) func(*cobra.Command, []string) error {
	return a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error { return do(ctx, c) })
}
