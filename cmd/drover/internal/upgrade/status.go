package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

func newStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Status"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the progress of the latest upgrade",
		Long: `Show the progress of the latest upgrade, and what still runs an old version.

Without --watch, the exit code is 1 if the upgrade or its rollback has failed,
even on a single node that returned later.`,
		Example: "  drover upgrade status\n  drover upgrade status --watch",
		Args:    cli.RangeArgs(0, 0),
		RunE: withClient(a, func(ctx context.Context, c *api.Client) error {
			u, err := cli.Fetch(r, api.QueryOptions{}, func(q api.QueryOptions) (*state.Upgrade, api.QueryMeta, error) {
				return c.Upgrade(ctx, q)
			})
			if err != nil {
				return err
			}

			err = s.Print(a.Out, u, func(w io.Writer) error {
				if err := writeStatus(w, u); err != nil {
					return err
				}
				if !u.Active() && !r.Stale {
					writeOutdated(ctx, w, c)
				}
				return nil
			})
			if err == nil && hasFailed(u) && !r.Watching {
				return cli.ExitCode(cli.ExitFailure)
			}
			return err
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func hasFailed(u *state.Upgrade) bool {
	return u.Status == state.UpgradeFailed ||
		slices.ContainsFunc(u.Nodes, func(n state.UpgradeNode) bool { return n.Status == state.UpgradeNodeFailed })
}

// writeOutdated writes the warning of `drover health` about helper processes that run an old version.
func writeOutdated(ctx context.Context, w io.Writer, c *api.Client) {
	o, err := c.Overview(ctx)
	if err != nil {
		fmt.Fprintf(w, "\nThe versions of helper processes are unknown: %s\n", cli.BriefError(err))
		return
	}

	for _, p := range o.Warnings {
		if p.Subject == upgrade.HelpersSubject() {
			fmt.Fprintln(w)
			writeWarning(w, p)
		}
	}
}

func writeWarning(w io.Writer, p state.Problem) {
	fmt.Fprintf(w, "Warning: %s: %s\n  %s\n", p.Subject.Name, p.What, cli.OneLine(p.Why))
	for _, s := range p.Suggestions {
		fmt.Fprintf(w, "  %s: %s\n", s.Text, s.Command)
	}
}

func writeStatus(w io.Writer, u *state.Upgrade) error {
	status, now := string(u.Status), time.Now()
	if u.Rollback {
		status += " (rollback)"
	}
	fields := []string{"Status", status}
	if u.Reason != "" {
		fields = append(fields, "Reason", u.Reason)
	}
	fields = append(fields, "Source", u.Source, "Version", cli.OrDash(u.Version),
		"Started", cli.Age(w, u.StartedAt, now), "Updated", cli.Age(w, u.UpdatedAt, now))
	if err := cli.WriteKeyValues(w, fields...); err != nil {
		return err
	}

	var rows [][]string
	var failures []string
	for _, n := range sortedNodes(u, func(n state.UpgradeNode) string { return role(n.Server, false) }) {
		rows = append(rows, []string{n.Name, role(n.Server, false), cli.OrDash(n.From),
			cli.OrDash(n.Version), nodeStatus(n), cli.Age(w, n.Since, now)})
		if n.Status == state.UpgradeNodeFailed {
			failures = append(failures, n.Name+": "+n.Reason)
		}
	}
	fmt.Fprintln(w)
	if err := cli.WriteTable(w, "Node|Role|From|Version|Status|Since", rows); err != nil {
		return err
	}

	if len(failures) > 0 {
		fmt.Fprintf(w, "\nFailures:%s\n", bullets(failures))
	}
	writeRemaining(w, u)
	return nil
}

// sortedNodes returns the nodes ordered by a key, and then by name.
func sortedNodes[K cmp.Ordered](u *state.Upgrade, key func(state.UpgradeNode) K) []state.UpgradeNode {
	return slices.SortedFunc(slices.Values(u.Nodes), func(a, b state.UpgradeNode) int {
		return cmp.Or(cmp.Compare(key(a), key(b)), cmp.Compare(a.Name, b.Name))
	})
}

func nodeStatus(n state.UpgradeNode) string {
	if isAwaited(n) {
		return string(n.Status) + " (unreachable)"
	}
	return string(n.Status)
}

// isAwaited reports whether the upgrade continues on a node once that is reachable.
func isAwaited(n state.UpgradeNode) bool {
	settled := []state.UpgradeNodeStatus{state.UpgradeNodeDone, state.UpgradeNodeManual, state.UpgradeNodeRemoved}
	return n.Unreachable && !slices.Contains(settled, n.Status)
}

// manualNodes returns the nodes that must be changed by hand, each with its reason.
func manualNodes(u *state.Upgrade) (nodes []string) {
	for _, n := range u.Nodes {
		if n.Status == state.UpgradeNodeManual {
			nodes = append(nodes, n.Name+": "+n.Reason)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// awaitedNodes returns the names of the unreachable nodes that remain to be changed, or "" if there are none.
func awaitedNodes(u *state.Upgrade) string {
	var names []string
	for _, n := range u.Nodes {
		if isAwaited(n) {
			names = append(names, cli.OneLine(n.Name))
		}
	}
	slices.Sort(names)
	return cli.JoinNames(names)
}

// writeRemaining writes what is left to do for the cluster and for the user.
func writeRemaining(w io.Writer, u *state.Upgrade) {
	verb := "upgraded"
	if u.Rollback {
		verb = "rolled back"
	}
	if names := awaitedNodes(u); names != "" && u.Status != state.UpgradeFailed {
		fmt.Fprintf(w, "\nUnreachable nodes are %s when they return: %s\n", verb, names)
	}

	writeManual(w, verb, manualNodes(u))
	if steps := nextSteps(u); steps != "" {
		fmt.Fprintf(w, "\n%s\n", steps)
	}
}

func nextSteps(u *state.Upgrade) string {
	switch {
	case u.Active() || u.Ended():
		return ""
	case u.Rollback:
		return "Fix the cause and repeat `drover upgrade rollback`."
	case u.Status == state.UpgradeFailed:
		return "Fix the cause and repeat the upgrade, or undo it with `drover upgrade rollback`."
	}
	return "Make the upgrade permanent with `drover upgrade finalize`, or undo it with `drover upgrade rollback`."
}

func noun(rollback bool) string {
	if rollback {
		return "rollback"
	}
	return "upgrade"
}
