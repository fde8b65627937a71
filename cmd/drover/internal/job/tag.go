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
	return cli.SuggestFor(cli.NewGroupCommand("tag", "Name versions of a job",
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
		Short: "Name a version of a job",
		Long: `Name a version of a job: the current one, unless --version says otherwise. A tagged
version is kept for as long as the job. Wherever a command takes a version, it takes
the tag, too. A version has one tag; a new one replaces it.`,
		Example: `  drover job tag apply --name stable hello
  drover job tag apply --name before-move --version 3 --description "last one in Berlin" hello`,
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
				fmt.Fprintf(a.Out, "It was tagged as %q before.\n", old.Name)
			}
			return nil
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringVar(&name, "name", "", "the `tag`")
	cmd.Flags().StringVar(&description, "description", "", "what the version is, for people")
	cmd.Flags().Var(&version, "version", "tag this `version` instead of the current one")
	completeVersionFlags(a, cmd, "version")
	return cmd
}

func newJobTagUnset(a *cli.App) *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:        "unset --name <tag> <job>",
		Short:      "Remove a tag from the version of a job that has it",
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
			fmt.Fprintf(a.Out, "Removed the tag %q of job %q.\n", name, job.ID)
			return nil
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringVar(&name, "name", "", "the `tag`")
	return cmd
}

var errNoTag = errors.New("name the tag: --name stable")
