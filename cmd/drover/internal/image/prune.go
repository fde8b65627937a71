package image

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
)

func newImagePrune(a *cli.App) *cobra.Command {
	var dryRun bool
	var minAge time.Duration
	cmd := &cobra.Command{
		Use:   "prune",
		Short: "Remove the imported images that no job version needs",
		Long: `Remove the imported images that no stored version of any job refers to, in any namespace.
The images of stopped jobs, and of versions that you can revert to, are kept. So are
recent imports, which another pipeline may be about to deploy.`,
		Example: "  drover image prune --dry-run\n  drover image prune",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			return pruneImages(ctx, a, c, minAge, dryRun)
		}),
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "list the images without removing them")
	cmd.Flags().DurationVar(&minAge, "min-age", images.MinPruneAge, "keep the images that were imported more recently")
	return cmd
}

func pruneImages(ctx context.Context, a *cli.App, c *api.Client, minAge time.Duration, dryRun bool) error {
	if minAge < 0 {
		return fmt.Errorf("--min-age must not be negative, but is %s", minAge)
	}
	all, err := c.UnusedImagesOlderThan(ctx, 0, api.QueryOptions{})
	if err != nil {
		return err
	}
	unused, err := c.UnusedImagesOlderThan(ctx, minAge, api.QueryOptions{})
	if err != nil {
		return err
	}

	if recent := len(all) - len(unused); recent > 0 {
		fmt.Fprintf(a.Out, "Keeping %s. To remove recent imports too, add --min-age 0.\n",
			cli.Plural(recent, "unused image"))
	} else if len(unused) == 0 {
		fmt.Fprintln(a.Out, "No imported images are unused.")
	}

	for _, img := range unused {
		label := state.ShortDigest(img.Digest)
		if len(img.Names) > 0 {
			label = fmt.Sprintf("%s (%s)", formatImageNames(img), label)
		}

		verb := "Would remove"
		if !dryRun {
			verb = "Removed"
			_, err := c.RemoveImage(ctx, img.Digest, false, api.WriteOptions{})
			if err != nil && !errors.Is(err, api.ErrNotFound) { // someone else may have removed it
				return err
			}
		}
		fmt.Fprintf(a.Out, "%s image %s, %s.\n", verb, label, cli.Bytes(img.Size))
	}
	return nil
}

// suggestPrune mentions the unused images on stderr, so that scripts can still parse a table on stdout.
func suggestPrune(ctx context.Context, a *cli.App, c *api.Client) {
	unused, _, err := c.UnusedImages(ctx, api.QueryOptions{Stale: true})
	if err != nil || len(unused) == 0 {
		return
	}

	var size int64
	for _, img := range unused {
		size += img.Size
	}
	fmt.Fprintf(a.Err, "Unused images: %d (%s). Remove them with `drover image prune`.\n", len(unused),
		cli.Bytes(size))
}
