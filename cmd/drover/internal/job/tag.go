package job

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newJobTag(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("tag", "Manage the tags of job versions",
		"  drover job tag apply --name stable hello\n  drover job revert hello stable",
		newJobTagApply(a),
		newJobTagUnset(a),
	), "label")
}

func newJobTagApply(a *cli.App) *cobra.Command {
	var name, description string
	var version versionName
	cmd := &cobra.Command{
		Use:   "apply --name <tag> <job>",
		Short: "Tag a version of a job",
		Long: `Tag the current version of a job, or the version given by --version. A tagged
version is retained for as long as the job exists. Every command that accepts a
version number also accepts a tag. A version has at most one tag, so a new tag
replaces the previous one.`,
		Example: `  drover job tag apply --name stable hello
  drover job tag apply --name before-move --version 3 --description "before the migration" hello`,
		SuggestFor: []string{"add", "set", "create"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if name == "" {
				return errNoTag
			}
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			v, err := findVersion(ctx, c, job, version.or(job.Version))
			if err != nil {
				return err
			}
			_, err = c.TagJobVersion(ctx, job.ID, name, api.TagRequest{Version: &v.Version, Description: description},
				api.WriteOptions{Namespace: job.Namespace})
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Tagged version %d of job %q as %q.\n", v.Version, job.ID, name)
			if old := v.VersionTag; old != nil && old.Name != name {
				fmt.Fprintf(a.Out, "The version was previously tagged as %q.\n", old.Name)
			}
			return nil
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringVar(&name, "name", "", "name of the `tag`")
	cmd.Flags().StringVar(&description, "description", "", "human-readable description of the version")
	cmd.Flags().Var(&version, "version", "tag this `version` instead of the current version")
	completeVersionFlags(a, cmd, "version")
	return cmd
}

func newJobTagUnset(a *cli.App) *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:        "unset --name <tag> <job>",
		Short:      "Remove a tag from a job version",
		Example:    "  drover job tag unset --name stable hello",
		SuggestFor: []string{"remove", "delete", "rm"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if name == "" {
				return errNoTag
			}
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			if _, err := c.UntagJobVersion(ctx, job.ID, name, api.WriteOptions{Namespace: job.Namespace}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Removed tag %q from job %q.\n", name, job.ID)
			return nil
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringVar(&name, "name", "", "name of the `tag`")
	return cmd
}

var errNoTag = errors.New("missing tag name; specify one with --name, such as --name stable")
