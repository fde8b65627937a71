package stack

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
)

// stackAction is the work of a command whose argument is the name of a stack.
type stackAction func(ctx context.Context, c *api.Client, name string) error

// followedElsewhere returns the namespace of the only stack with this name that follows Git, because a policy such as
// developer@shop puts it there without --namespace. It returns "" if the user has selected a namespace, or if the
// default one has the stack. With needsSource, a stack there counts only if it follows Git.
func followedElsewhere(ctx context.Context, a *cli.App, c *api.Client, name string, needsSource bool) string {
	if a.CurrentNamespace() != "" {
		return ""
	}

	// After an error, the command continues in the default namespace.
	stacks, _, _ := api.All(ctx, c.Stacks, api.QueryOptions{Namespace: api.AllNamespaces, Prefix: name})
	stacks = slices.DeleteFunc(stacks, func(k api.StackListItem) bool {
		return k.Name != name || (k.SourceStatus == "" && (needsSource || k.Namespace != api.DefaultNamespace))
	})
	if len(stacks) != 1 || stacks[0].Namespace == api.DefaultNamespace {
		return ""
	}
	return stacks[0].Namespace
}

// withStack returns a RunE that calls do, and again in the namespace of followedElsewhere if the stack is not found.
func withStack(a *cli.App, needsSource bool, do stackAction) func(*cobra.Command, []string) error {
	return a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		err := do(ctx, c, args[0])
		if !cli.IsNotFound(err) {
			return err
		}
		namespace := followedElsewhere(ctx, a, c, args[0], needsSource)
		if namespace == "" {
			return err
		}

		fmt.Fprintf(a.Err, "Using namespace %s.\n", namespace)
		a.Namespace, a.CachedClient = namespace, nil
		if c, err = a.Client(); err != nil {
			return err
		}
		return do(ctx, c, args[0])
	})
}

// sourceCommand completes a command that acts on the Git source of a stack.
func sourceCommand(a *cli.App, cmd *cobra.Command, do stackAction) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = cli.RangeArgs(1, 1), completeStacks(a)
	cmd.RunE = withStack(a, true, do)
	return cmd
}

func newStackSync(a *cli.App) *cobra.Command {
	return sourceCommand(a, &cobra.Command{
		Use:   "sync <stack>",
		Short: "Apply the newest commit of a stack that follows Git",
		Long: `Fetch the branch and apply its newest commit now, even if the directory has not
changed. This undoes reverts and other manual changes. The command prints the
output of "drover apply", and does not wait for deployments.

Exit codes:
  0  the commit was applied, or the stack already matches it
  1  the commit was rejected or could not be fetched, or another error occurred`,
		Example: "  drover stack sync shop",
	}, func(ctx context.Context, c *api.Client, name string) error {
		run, err := c.SyncStack(ctx, name, api.WriteOptions{})
		if err != nil {
			return err
		}

		if output := strings.TrimSpace(run.Output); output != "" {
			fmt.Fprintln(a.Out, output)
		}
		switch commit := stacksource.Short(run.Commit); {
		case run.Error == "":
			_, err = fmt.Fprintf(a.Out, "Applied commit %s. To see its deployment, run: %s\n", commit,
				wording.Command("stack status", a.CurrentNamespace(), name))
			return err
		case run.Applied:
			return fmt.Errorf("the jobs of commit %s were registered, but a later step failed: %s", commit, run.Error)
		default:
			return fmt.Errorf("commit %s was not applied: %s", commit, run.Error)
		}
	})
}

func newStackPause(a *cli.App) *cobra.Command {
	return sourceCommand(a, &cobra.Command{
		Use:     "pause <stack>",
		Short:   "Stop applying the commits of a stack that follows Git",
		Example: "  drover stack pause shop",
	}, func(ctx context.Context, c *api.Client, name string) error {
		if _, err := c.PauseStack(ctx, name, api.WriteOptions{}); err != nil {
			return err
		}
		_, err := fmt.Fprintf(a.Out, "Paused stack %q. Its jobs keep running, and new commits are not applied.\n", name)
		return err
	})
}

func newStackResume(a *cli.App) *cobra.Command {
	return sourceCommand(a, &cobra.Command{
		Use:     "resume <stack>",
		Short:   "Apply the commits of a paused stack again, or confirm its plan",
		Example: "  drover stack resume shop",
	}, func(ctx context.Context, c *api.Client, name string) error {
		if _, err := c.ResumeStack(ctx, name, api.WriteOptions{}); err != nil {
			return err
		}
		_, err := fmt.Fprintf(a.Out, "Resumed stack %q. If its directory has changed, it is applied now.\n", name)
		return err
	})
}

func newStackWebhook(a *cli.App) *cobra.Command {
	var req api.StackWebhookRequest
	output := cli.Output{ExampleField: "Secret"}
	cmd := sourceCommand(a, &cobra.Command{
		Use:   "webhook <stack>",
		Short: "Print the URL and secret of the webhook of a stack that follows Git",
		Long: `Print the settings of a webhook for push events in GitHub, GitLab, Gitea or Forgejo.
With it, a push is applied within seconds instead of a minute. The forge must reach
the API and trust its certificate. You can replace the host with that of any agent.`,
		Example: "  drover stack webhook shop\n  drover stack webhook shop --rotate",
	}, func(ctx context.Context, c *api.Client, name string) error {
		hook, err := c.StackWebhook(ctx, name, &req, api.WriteOptions{})
		if err != nil {
			return err
		}
		return output.PrintNamed(a.Out, hook, name, func(w io.Writer) error {
			return cli.WriteKeyValues(w, "URL", hook.URL, "Secret", hook.Secret)
		})
	})
	cmd.Flags().BoolVar(&req.Rotate, "rotate", false, "replace the secret")
	output.AddFlags(cmd)
	return cmd
}

func newStackUnfollow(a *cli.App) *cobra.Command {
	var yes bool
	cmd := sourceCommand(a, &cobra.Command{
		Use:   "unfollow <stack>",
		Short: "Disconnect a stack from its Git repository",
		Long: `Delete the Git source of a stack with its credentials and keys. The jobs keep running.

The age key is deleted permanently, so files that are encrypted only for it can no
longer be decrypted. To keep the keys, use "drover stack pause", or change the
settings with "drover stack follow". The command prompts first.`,
		Example: "  drover stack unfollow shop",
	}, func(ctx context.Context, c *api.Client, name string) error {
		src, _, err := c.StackSource(ctx, name, api.QueryOptions{})
		if err != nil {
			return err
		}
		if !yes {
			fmt.Fprintf(a.Err, "Files that are encrypted only for %s become unreadable.\n", src.Settings.AgeRecipient)
			if err := a.Confirm(fmt.Sprintf("Unfollow stack %q and delete its keys?", name)); err != nil {
				return fmt.Errorf("%w; nothing was deleted", err)
			}
		}

		if _, err := c.UnfollowStack(ctx, name, api.WriteOptions{}); err != nil {
			return err
		}
		_, err = fmt.Fprintf(a.Out, "Stack %q no longer follows Git. Its keys were deleted, and its jobs keep "+
			"running.\n", name)
		return err
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt")
	return cmd
}
