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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func newSecure(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "secure",
		Short: "Make an open cluster a secure one",
		Long: `Make a cluster that was begun with "drover agent" one like those of "drover up":
only machines that are invited get in, and all that agents say to each other is
encrypted. Agents and what they run go on. Users may do what they could.

All servers must be there, on a network that you trust until this is done. Nodes that
are not there are listed: join them with "drover join", with the data directory that
they have.

If it is interrupted, the servers go on by themselves; run it again to see how far
they are.`,
		Example: "  drover operator secure",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if _, err := c.Secure(ctx, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, "All agents get keys; nothing is restarted.")
			v, err := followKeys(ctx, a, c, func(*api.KeysView) {})
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "The cluster is secure and has %s.\n", humanize.Plural(v.Members, "member"))
			if err := inviteBack(ctx, a, c, v.Absent); err != nil {
				return err
			}
			if _, _, err := c.ACLPolicy(ctx, state.PolicyAnonymous, api.QueryOptions{}); cli.IsNotFound(err) {
				return nil // it was a secure one before
			}
			fmt.Fprint(a.Out, `
Whoever reaches an agent may still do everything, by the policy "anonymous". Once all
have tokens, take that away:
  drover acl policy delete anonymous
`)
			return nil
		}),
	}
}

// inviteBack says how nodes that were not there become members.
func inviteBack(ctx context.Context, a *cli.App, c *api.Client, absent []api.KeysNode) error {
	if len(absent) == 0 {
		return nil
	}
	i, err := c.Invite(ctx, &api.InvitationRequest{Role: state.RoleWorker})
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Out, `
Not there, and shut out until they join: %s.
On each, within 24 hours, with its --data-dir:
  %s
`,
		humanize.Join(keysNames(absent)), access.JoinCommandLine(i))
	return nil
}

func keysNames(nodes []api.KeysNode) []string {
	const most = 10
	var names []string
	for _, n := range nodes[:min(len(nodes), most)] {
		names = append(names, cmp.Or(n.Name, n.ID))
	}
	if more := len(nodes) - most; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return names
}

const (
	// keysEvery is how often is asked how far new keys are.
	keysEvery = 200 * time.Millisecond
	// keysSilence is how long the servers may have no leader meanwhile, and keysRemark how long a step may take before
	// the nodes are named for which it waits.
	keysSilence, keysRemark = 30 * time.Second, 5 * time.Second
)

// followKeys waits until the cluster's keys are at rest, and says for whom they wait. It passes each view of an
// unfinished step to seen.
func followKeys(ctx context.Context, a *cli.App, c *api.Client, seen func(*api.KeysView)) (*api.KeysView, error) {
	heard := time.Now()
	remark := time.Now()
	step := ""
	for {
		v, err := c.Keys(ctx)
		if err == nil && v.Step != "" {
			seen(v)
		}
		switch {
		case err != nil && (ctx.Err() != nil || time.Since(heard) > keysSilence || errors.Is(err, api.ErrForbidden)):
			return nil, fmt.Errorf("%w\n  The servers go on by themselves; see `drover operator ca status`", err)
		case err != nil:
		case v.Step == "" && len(v.Waiting) == 0:
			return v, nil
		case v.Step != step:
			heard = time.Now()
			remark = time.Now()
			step = v.Step
		case len(v.Waiting) > 0 && time.Since(remark) > keysRemark:
			heard, remark = time.Now(), time.Now().Add(keysRemark)
			fmt.Fprintf(a.Out, "  waiting for %s; a node is skipped after a minute down\n",
				strings.Join(keysNames(v.Waiting), ", "))
		default:
			heard = time.Now()
		}
		if err := pause.For(ctx, keysEvery); err != nil {
			return nil, err
		}
	}
}
