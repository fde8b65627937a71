package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/access"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func newSecure(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "secure",
		Short: "Convert an open cluster to a secure cluster",
		Long: `Convert a cluster that was created with "drover agent" to a secure cluster, like one
created with "drover up". Afterwards, only invited machines can join, and all traffic
between agents is encrypted. Agents and workloads keep running, and users keep their
access.

All servers must be reachable, on a network that you trust until the command finishes.
Unreachable nodes are listed. Add them with "drover join" and their existing data
directories.

If the command is interrupted, the servers continue the conversion. Run it again to
follow the progress.`,
		Example: "  drover operator secure",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if _, err := c.Secure(ctx, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, "Distributing keys to all agents; nothing is restarted.")
			v, err := waitForKeys(ctx, a, c, func(*api.KeysView) {})
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "The cluster is secure and has %s.\n", cli.Plural(v.Members, "member"))
			if err := inviteAbsentNodes(ctx, a, c, v.Absent); err != nil {
				return err
			}
			if _, _, err := c.ACLPolicy(ctx, state.PolicyAnonymous, api.QueryOptions{}); cli.IsNotFound(err) {
				return nil // the cluster was already secure
			}
			fmt.Fprint(a.Out, `
The "anonymous" policy still grants full access to any client that can reach an agent.
Once all users have tokens, delete it:
  drover acl policy delete anonymous
`)
			return nil
		}),
	}
}

// inviteAbsentNodes creates an invitation for the nodes that were unreachable, and prints the join command.
func inviteAbsentNodes(ctx context.Context, a *cli.App, c *api.Client, absent []api.KeysNode) error {
	if len(absent) == 0 {
		return nil
	}
	i, err := c.Invite(ctx, &api.InvitationRequest{Role: state.RoleWorker})
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Out, `
These nodes were unreachable and are locked out until they join: %s.
Run this on each of them within 24 hours, with its --data-dir:
  %s
`,
		cli.Join(nodeNames(absent)), access.JoinCommandLine(i))
	return nil
}

func nodeNames(nodes []api.KeysNode) []string {
	const maxNames = 10
	var names []string
	for _, n := range nodes[:min(len(nodes), maxNames)] {
		names = append(names, cmp.Or(n.Name, n.ID))
	}
	if omitted := len(nodes) - maxNames; omitted > 0 {
		names = append(names, fmt.Sprintf("%d more", omitted))
	}
	return names
}

const (
	// keysPollInterval is how often the progress of a key change is polled.
	keysPollInterval = 200 * time.Millisecond
	// keysErrorTimeout is how long polling may fail, such as during an election.
	keysErrorTimeout = 30 * time.Second
	// keysNoticeDelay is how long a step may take before the nodes that it is waiting for are listed.
	keysNoticeDelay = 5 * time.Second
)

// waitForKeys waits until a key change has finished, and prints the nodes that it is waiting for. It calls onProgress
// with each view of an unfinished step.
func waitForKeys(ctx context.Context, a *cli.App, c *api.Client,
	onProgress func(*api.KeysView)) (*api.KeysView, error) {
	lastResponse := time.Now()
	lastNotice := time.Now()
	step := ""
	for {
		v, err := c.Keys(ctx)
		if err == nil && v.Step != "" {
			onProgress(v)
		}
		switch {
		case err != nil && (ctx.Err() != nil || time.Since(lastResponse) > keysErrorTimeout ||
			errors.Is(err, api.ErrForbidden)):
			return nil, fmt.Errorf("%w\n  The servers continue automatically; see `drover operator ca status`", err)
		case err != nil:
		case v.Step == "" && len(v.Waiting) == 0:
			return v, nil
		case v.Step != step:
			lastResponse = time.Now()
			lastNotice = time.Now()
			step = v.Step
		case len(v.Waiting) > 0 && time.Since(lastNotice) > keysNoticeDelay:
			lastResponse, lastNotice = time.Now(), time.Now().Add(keysNoticeDelay)
			fmt.Fprintf(a.Out, "  waiting for %s; a node is skipped after it has been down for a minute\n",
				strings.Join(nodeNames(v.Waiting), ", "))
		default:
			lastResponse = time.Now()
		}
		if err := pause.For(ctx, keysPollInterval); err != nil {
			return nil, err
		}
	}
}
