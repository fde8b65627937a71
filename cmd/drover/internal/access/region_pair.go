package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func newRegionPair(a *cli.App) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "pair <context> <context>",
		Short: "Pair the clusters of two contexts",
		Long: `Pair two secure clusters with different region names, so that each can call the services
that the other exports to it. The arguments are contexts with management tokens. The
command checks that the servers of each region reach those of the other, stores the
pairing in both, and waits until they are connected. It also puts both contexts, and the
other members of their groups, in one group.

Run it again to complete an interrupted pairing, or after "drover operator ca rotate
--distrust". Pair each two regions that exchange traffic.`,
		Example:     "  drover region pair eu us",
		SuggestFor:  []string{"join", "add", "connect", "peer"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"}, // it uses nothing but the two contexts
		Args:        cli.RangeArgs(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, flag := range []string{"address", "token", "ca-cert", "ca-path", "tls-server-name", "region"} {
				if cmd.Flags().Changed(flag) {
					return fmt.Errorf("--%s does not apply: the two contexts have the settings of their regions", flag)
				}
			}
			if timeout <= 0 {
				return errors.New("--timeout must be positive")
			}
			return pairRegions(cmd.Context(), a, args, timeout)
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			return a.CompleteContexts(cmd, args[min(len(args), 1):], word)
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long to wait until the regions are connected")
	return cmd
}

// pairSide is one of the two clusters of a pairing.
type pairSide struct {
	context cli.SavedContext // with the region that the cluster reports
	app     *cli.App
	client  *api.Client
	view    *api.RegionView
}

func pairRegions(ctx context.Context, a *cli.App, contexts []string, timeout time.Duration) error {
	var sides [2]pairSide
	for i := range sides {
		defer sides[i].close()
		if err := sides[i].open(ctx, a, contexts[i]); err != nil {
			return err
		}
	}

	x, y := &sides[0], &sides[1]
	if err := checkPair(x, y); err != nil {
		return err
	}
	saved, err := a.Contexts()
	if err != nil {
		return err
	}
	members, err := mergeGroups(saved, []cli.SavedContext{x.context, y.context})
	if err != nil {
		return err
	}

	if err := x.pairWith(ctx, y, true); err != nil {
		return err
	}
	if err := y.pairWith(ctx, x, true); err != nil {
		return err
	}

	err = x.pairWith(ctx, y, false)
	if err == nil {
		err = y.pairWith(ctx, x, false)
	}
	if err == nil {
		err = saveGroup(a, members)
	}
	if err != nil {
		return fmt.Errorf("%w\n  The pairing may be incomplete. Run the command again to complete it", err)
	}

	if err := waitConnected(ctx, x, y, timeout); err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Out, "Paired regions %q and %q. Select one with --region, or all with --region '*'.\n",
		x.view.Name, y.view.Name)
	return err
}

// open reads the region of a context's cluster.
func (s *pairSide) open(ctx context.Context, a *cli.App, name string) (err error) {
	if s.context, err = a.ReadContext(name); err != nil {
		return err
	}

	anyRegion := s.context
	anyRegion.Region = "" // the cluster may have been renamed
	s.app = a.InContext(anyRegion)
	if s.client, err = s.app.Client(); err != nil {
		return s.explain(err)
	}
	if s.view, _, err = readRegion(ctx, s.client, api.QueryOptions{}); err != nil {
		return s.explain(err)
	}

	s.context.Region = s.view.Name
	return nil
}

func (s *pairSide) close() {
	if s.client != nil {
		s.client.Close()
	}
}

// explain formats an error of this side's client.
func (s *pairSide) explain(err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("context %s: %s", s.context.Name, cli.FormatError(s.app, err))
}

// checkPair returns an error for two clusters that can never be paired as they are.
func checkPair(x, y *pairSide) error {
	for _, s := range []*pairSide{x, y} {
		if !s.view.Secure {
			return fmt.Errorf("the cluster of context %s is open, and only secure clusters can be paired\n  Secure "+
				"it: drover --context %[1]s operator secure", s.context.Name)
		}
	}

	switch {
	case x.view.Pairing.ClusterID == y.view.Pairing.ClusterID:
		return fmt.Errorf("contexts %s and %s are for the same cluster", x.context.Name, y.context.Name)
	case x.view.Name == y.view.Name:
		return fmt.Errorf("both clusters are named %q, and regions need different names\n  Rename one: drover "+
			"--context %s region rename <name>", x.view.Name, y.context.Name)
	}
	return nil
}

// pairWith stores the other side as a peer of s, or only checks that it could.
func (s *pairSide) pairWith(ctx context.Context, other *pairSide, check bool) error {
	req := other.view.Pairing
	req.Check = check
	_, err := s.client.PairRegion(ctx, other.view.Name, &req, api.WriteOptions{})
	return s.explain(err)
}

func saveGroup(a *cli.App, members []cli.SavedContext) error {
	for _, m := range members {
		err := a.UpdateContext(m.Name, func(c *cli.SavedContext) { c.Group, c.Region = m.Group, m.Region })
		if err != nil {
			return fmt.Errorf("add context %s to the group: %w", m.Name, err)
		}
	}
	return nil
}

// waitConnected waits until each side reports that it is connected to the other.
func waitConnected(ctx context.Context, x, y *pairSide, timeout time.Duration) error {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	reason := errors.New("the servers do not respond")
	for {
		err := x.connectedTo(waiting, y)
		if err == nil {
			err = y.connectedTo(waiting, x)
		}
		if err == nil {
			return nil
		}
		if waiting.Err() == nil {
			reason = err
		}

		if pause.For(waiting, cli.RetryInterval) != nil && ctx.Err() != nil {
			return ctx.Err()
		} else if waiting.Err() != nil {
			return fmt.Errorf("the pairing is stored, but the regions are not connected after %s: %w\n  They keep "+
				"trying; see `drover --context %s region list`", timeout, reason, x.context.Name)
		}
	}
}

// connectedTo returns why s is not connected to the other side, or nil.
func (s *pairSide) connectedTo(ctx context.Context, other *pairSide) error {
	v, _, err := readRegion(ctx, s.client, api.QueryOptions{})
	if err != nil {
		return fmt.Errorf("region %s: %s", s.view.Name, cli.OneLine(cli.BriefError(err)))
	}

	i := slices.IndexFunc(v.Peers, func(p api.PeerView) bool { return p.Name == other.view.Name })
	if i < 0 {
		return fmt.Errorf("region %s has unpaired region %s", s.view.Name, other.view.Name)
	}

	p := v.Peers[i]
	if p.Status == state.PeerConnected {
		return nil
	}
	status := string(p.Status)
	if p.Message != "" {
		status += " (" + p.Message + ")"
	}
	return fmt.Errorf("region %s reports region %s as %s", s.view.Name, p.Name, cli.OneLine(status))
}
