package image

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newImageOutdated(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "JobID"}
	cmd := &cobra.Command{
		Use:   "outdated",
		Short: "List the jobs whose image tags have moved",
		Long: `Query the registries, and list the jobs whose image tags have moved since they were
deployed. Deploy a newer image with "drover job update".

Stopped jobs are skipped, and so are images that are imported, not pinned, or named
with a digest. The exit code is 1 if a tag could not be checked.`,
		Example: "  drover image outdated\n  drover image outdated --namespace '*' --json",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := c.OutdatedImages(ctx, api.QueryOptions{})
			if err != nil {
				return err
			}

			l := outdatedList(a.CurrentNamespace() == api.AllNamespaces)
			l.Items = found
			err = cli.PrintList(a.Out, s, l)
			for _, n := range found {
				if n.Error != "" {
					fmt.Fprintf(a.Err, "Error: image %s of job %q could not be checked: %s\n", n.Image, n.JobID,
						cli.OneLine(n.Error))
					err = cli.ExitCode(cli.ExitFailure)
				}
			}
			return err
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

func outdatedList(allNamespaces bool) cli.List[state.NewerImage] {
	// known returns a cell that only an image with a newer build has.
	known := func(otherwise string, cell func(state.NewerImage) string) func(state.NewerImage) string {
		return func(n state.NewerImage) string {
			if n.Newest == "" {
				return otherwise
			}
			return cell(n)
		}
	}

	return cli.List[state.NewerImage]{
		Name:  func(n state.NewerImage) string { return n.JobID },
		Empty: "No job has a tag that has moved.",
		Columns: []cli.Column[state.NewerImage]{
			{Header: "Job", Cell: func(n state.NewerImage) string { return n.JobID }},
			{Header: "Namespace", Wide: !allNamespaces, Cell: func(n state.NewerImage) string { return n.Namespace }},
			{Header: "Image", Cell: func(n state.NewerImage) string { return n.Image }},
			{Header: "Running", Cell: func(n state.NewerImage) string { return state.ShortDigest(n.Digest) }},
			{Header: "Newest", Cell: known("unknown", func(n state.NewerImage) string {
				return state.ShortDigest(n.Newest)
			})},
			{Header: "Since", Cell: known("-", func(n state.NewerImage) string { return cli.Time(n.Since) })},
			{Header: "Update", Cell: known("-", cli.FormatImageUpdate)},
		},
	}
}
