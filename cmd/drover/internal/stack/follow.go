package stack

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// maxCredentialFile is the servers' limit for all credentials of a source.
const maxCredentialFile = 64 << 10

// followOptions holds the flags of `stack follow`.
type followOptions struct {
	policies                                []string
	req                                     api.StackFollowRequest
	output                                  cli.Output
	insecure, passwordStdin                 bool
	username, caFile, statusToken, forgeURL string
}

func newStackFollow(a *cli.App) *cobra.Command {
	o := followOptions{output: cli.Output{ExampleField: "Source.Settings.DeployKey"}}
	cmd := &cobra.Command{
		Use:   "follow <stack> [<url>] [-- <apply flags>]",
		Short: "Deploy a stack whenever a directory of a Git repository changes",
		Long: `Make the leader run "drover apply" for each change to a directory of a branch.
Every user who can push to the branch gets the permissions of --policy. A policy
such as developer@shop also selects the stack's namespace.

The command prints an age recipient for SOPS. For an SSH URL, it also prints a
deploy key to add to the repository, and the host key that it has pinned. For a
private repository with an HTTPS URL, use --password-stdin.

If the stack already runs and the newest commit would change it, nothing is applied:
the command prints the plan, and "drover stack resume" confirms it.

To change a setting, run the command again with only that flag. The keys stay the
same. A stored password or token is removed if its server changes. Flags after --
replace the stored flags for apply, and -- alone removes them.`,
		Example: `  drover stack follow shop git@github.com:acme/infra.git --path shop --policy developer@shop -- --prune
  drover stack follow shop https://git.example.com/acme/infra.git --policy developer --password-stdin < token.txt
  drover stack follow shop --branch release --status-token @token.txt`,
		SuggestFor: []string{"git", "watch", "track"},
		Args:       checkFollowArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.buildRequest(a, cmd, args); err != nil {
				return err
			}
			return o.run(cmd.Context(), a, args[0])
		},
		ValidArgsFunction: completeStacks(a),
	}

	fs := cmd.Flags()
	fs.StringVar(&o.req.Branch, "branch", "", "`branch` to follow (default \"main\")")
	fs.StringVar(&o.req.Path, "path", "", "`directory` of the repository to apply (default: its root)")
	fs.StringSliceVar(&o.policies, "policy", nil, "ACL `policy` with which commits are applied (repeatable)")
	fs.BoolVar(&o.insecure, "insecure", false, "allow git:// and http://, which are not encrypted")
	fs.StringVarP(&o.username, "username", "u", "", "user `name` for HTTPS (default \"git\")")
	fs.BoolVar(&o.passwordStdin, "password-stdin", false, "read the password or token for HTTPS from standard input")
	fs.StringVar(&o.caFile, "git-ca-cert", "", "`file` with the CA certificate of the Git server and the forge")
	fs.StringVar(&o.req.HostKey, "host-key", "", "expected SSH host `key`, or its SHA256 fingerprint")
	fs.BoolVar(&o.req.AcceptHostKey, "accept-host-key", false, "pin the host key that the server presents now")
	fs.StringVar(&o.statusToken, "status-token", "", "`token` for posting commit statuses, or @FILE, or - for stdin")
	fs.StringVar(&o.forgeURL, "forge-url", "", "`URL` of the forge's start page (default: the repository's host)")
	o.output.AddFlags(cmd)
	return cmd
}

// ownArgs returns the arguments that precede the flags for apply.
func ownArgs(cmd *cobra.Command, args []string) []string {
	if dash := cmd.ArgsLenAtDash(); dash >= 0 {
		return args[:dash]
	}
	return args
}

// checkFollowArgs does not quote a misplaced argument, which may be a URL with a password.
func checkFollowArgs(cmd *cobra.Command, args []string) error {
	args = ownArgs(cmd, args)
	if len(args) > 2 || (len(args) > 0 && strings.ContainsAny(args[0], ":@")) {
		return fmt.Errorf("expected the name of the stack and then the URL; flags for apply follow --\n"+
			"  See `%s --help`", cmd.CommandPath())
	}
	return cli.RangeArgs(1, 2)(cmd, args)
}

// ifGiven returns value if the command line has the flag, and otherwise nil.
func ifGiven[T any](cmd *cobra.Command, flag string, value T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return &value
}

func (o *followOptions) buildRequest(a *cli.App, cmd *cobra.Command, args []string) error {
	own := ownArgs(cmd, args)
	if len(own) > 1 {
		o.req.URL = own[1]
	}
	if cmd.ArgsLenAtDash() >= 0 {
		o.req.Args = new(args[len(own):])
	}

	var err error
	read := func(flag, path string) string {
		text, readErr := a.ReadText(path, maxCredentialFile)
		text = strings.TrimRight(text, "\r\n")
		if readErr == nil && text == "" { // also if two flags read standard input
			readErr = fmt.Errorf("the input for %s is empty", flag)
		}
		err = cmp.Or(err, readErr)
		return text
	}
	if o.passwordStdin {
		o.req.Password = new(read("--password-stdin", "-"))
	}
	if path, isFile := strings.CutPrefix(o.statusToken, "@"); isFile || path == "-" {
		o.statusToken = read("--status-token", path)
	}
	o.req.CACert = ifGiven(cmd, "git-ca-cert", "")
	if o.caFile != "" {
		o.req.CACert = new(read("--git-ca-cert", o.caFile))
	}

	o.req.Insecure = ifGiven(cmd, "insecure", o.insecure)
	o.req.Username = ifGiven(cmd, "username", o.username)
	o.req.StatusToken = ifGiven(cmd, "status-token", o.statusToken)
	o.req.ForgeURL = ifGiven(cmd, "forge-url", o.forgeURL)
	return err
}

func (o *followOptions) run(ctx context.Context, a *cli.App, name string) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	o.req.Policy = strings.Join(o.policies, ",")
	namespace := cmp.Or(a.Namespace, cmp.Or(cli.Names(o.policies, api.PolicyScope)...))
	if namespace == "" {
		namespace = followedElsewhere(ctx, a, c, name, o.req.URL == "")
	}

	resp, err := c.FollowStack(ctx, name, &o.req, api.WriteOptions{Namespace: namespace})
	if err != nil {
		return err
	}
	for _, w := range resp.Warnings {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	if err := awaitPlan(ctx, a, c, &resp.Source); err != nil {
		return err
	}
	return o.output.PrintNamed(a.Out, resp, name, func(w io.Writer) error { return writeFollowed(w, &resp.Source) })
}

// awaitPlan waits for the first run of a source whose stack exists, and updates src.
func awaitPlan(ctx context.Context, a *cli.App, c *api.Client, src *api.StackSourceView) error {
	if src.AppliedCommit != "" || src.Paused != "" {
		return nil
	}
	q := api.QueryOptions{Namespace: src.Namespace}
	if _, _, err := c.Stack(ctx, src.Name, q); cli.IsNotFound(err) {
		return nil
	}

	// The repository may not have the deploy key yet.
	if _, err := c.SyncStack(ctx, src.Name, api.WriteOptions{Namespace: src.Namespace}); err != nil {
		a.Warnf("the repository could not be compared with the running stack yet: %v", err)
		return nil
	}

	now, _, err := c.StackSource(ctx, src.Name, q)
	if err != nil {
		return fmt.Errorf("the stack follows the repository, but its plan cannot be read: %w", err)
	}
	*src = *now
	return nil
}

func writeFollowed(w io.Writer, src *api.StackSourceView) error {
	fields := append([]string{"Name", src.Name, "Namespace", src.Namespace}, sourceSettings(src)...)
	if err := cli.WriteKeyValues(w, fields...); err != nil {
		return err
	}

	fmt.Fprintf(w, "\nEvery user who can push to this branch has the policy %s.\n", src.Settings.Policy)
	if src.Settings.HostKey != "" && src.LastRun == nil {
		fmt.Fprintln(w, "Compare the host key with the one that the forge publishes, and add the deploy key to the "+
			"repository, read-only.")
	}

	next := "To apply the newest commit now, run: " + wording.Command("stack sync", src.Namespace, src.Name)
	switch resume := wording.Command("stack resume", src.Namespace, src.Name); {
	case src.Paused == state.SourcePausedByPlan:
		writeSection(w, "Plan", src.LastRun.Output)
		next = "\nThe stack is paused, because the repository differs from what runs. To apply the plan, run: " + resume
	case src.Paused != "":
		next = "The stack is paused. To resume it, run: " + resume
	}
	_, err := fmt.Fprintln(w, next)
	return err
}
