package operator

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

func newRecover(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Leader"}
	var yes, force, dryRun bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover a cluster that lost most of its servers",
		Long: `Recover a cluster after the majority of its servers is lost for good. Run this as
root on the surviving server; if there are several, on the one with the newest log.
Its agent must be running. From another machine, use --address and a token.

The command shows which servers are left and what is at risk, and asks before it
changes anything. The survivor then leads the cluster alone. Tasks keep running,
nodes reconnect, and former servers join again once their raft/ is moved away.

If servers are only stopped or cut off, bring them back instead: that loses
nothing. Recovery is refused while there is a leader, and, without --force, while a
majority answers or another server has a newer log.`,
		Example: `  drover operator recover --dry-run
  drover operator recover`,
		Args: cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			c, v, err := surveyRecovery(ctx, a)
			if err != nil {
				return err
			}
			if dryRun {
				return s.Print(a.Out, v, func(w io.Writer) error { return printSurvey(w, v) })
			}
			if !s.MachineReadable() && v.Leader == "" {
				if err := printSurvey(a.Out, v); err != nil {
					return err
				}
			}
			if v.Leader == "" && (len(v.Refusals) == 0 || force) && !yes {
				if err := a.Confirm(fmt.Sprintf("Recover the cluster from server %s alone?",
					cmp.Or(v.Name, v.NodeID))); err != nil {
					return err
				}
			}
			resp, err := c.Recover(ctx, &api.RecoverRequest{NodeID: v.NodeID, LastIndex: v.LastIndex,
				LastTerm: v.LastTerm, Force: force})
			if err != nil {
				return err
			}
			return s.Print(a.Out, resp, func(w io.Writer) error { return printRecovered(w, resp, v) })
		},
	}
	s.AddJSONFlags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	cmd.Flags().BoolVar(&force, "force", false, "recover even if others answer; entries that only they have are lost")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would happen and exit")
	return cmd
}

// surveyRecovery connects to the surviving server. Without a leader nobody can create a token, so root needs none even
// if --address or a context names this machine's agent by its IP address.
func surveyRecovery(ctx context.Context, a *cli.App) (*api.Client, *api.RecoveryView, error) {
	c, err := a.Client()
	if err != nil {
		return nil, nil, err
	}
	anonymous := a.CurrentToken() == "" && !strings.HasPrefix(a.Target.URL, "unix://")
	if anonymous && isLocalAgent(a, a.Target.URL) {
		if local := a.LocalTarget(); local.Err == nil && strings.HasPrefix(local.URL, "unix://") {
			if c, err = api.New(api.Config{Addr: local.URL}); err != nil {
				return nil, nil, err
			}
			a.CachedClient = c
			a.Target = local
			anonymous = false
		}
	}
	v, err := c.SurveyRecovery(ctx)
	if err != nil && anonymous && ctx.Err() == nil {
		err = fmt.Errorf("%s\n  Without a token, run `drover operator recover` as root on the surviving server",
			cli.FormatError(a, err))
	}
	return c, v, err
}

// isLocalAgent reports whether an address is that of the only agent of this machine.
func isLocalAgent(a *cli.App, address string) bool {
	here := a.LocalAgents().Own
	own, err := net.InterfaceAddrs()
	return err == nil && len(here) == 1 && sameListener(address, here[0].URL, own)
}

// sameListener reports whether address has the port of the URL local, and an IP address of this machine.
func sameListener(address, local string, own []net.Addr) bool {
	hostPort := func(url string) (netip.AddrPort, error) {
		if _, rest, ok := strings.Cut(url, "://"); ok {
			url = rest
		}
		return netip.ParseAddrPort(strings.Replace(strings.TrimSuffix(url, "/"), "localhost:", "127.0.0.1:", 1))
	}
	named, err := hostPort(address)
	agent, bad := hostPort(local)
	return err == nil && bad == nil && named.Port() == agent.Port() && slices.ContainsFunc(own, func(x net.Addr) bool {
		n, ok := x.(*net.IPNet)
		return ok && n.IP.Equal(named.Addr().AsSlice())
	})
}

func printSurvey(w io.Writer, v *api.RecoveryView) error {
	if err := cli.WriteKeyValues(w,
		"Server", fmt.Sprintf("%s (%s)", v.Name, v.NodeID), "Cluster ID", v.ClusterID,
		"Leader", cmp.Or(v.Leader, "none"),
		"Newest Entry", fmt.Sprintf("%d (term %d)", v.LastIndex, v.LastTerm),
		"Known Committed", strconv.FormatUint(v.CommitIndex, 10),
		"In Touch", fmt.Sprintf("%s (%s)", humanize.Ago(v.InTouch, time.Now()), humanize.Time(v.InTouch)),
	); err != nil {
		return err
	}
	var rows [][]string
	for _, p := range v.Servers {
		newest := "-"
		if p.LastIndex > 0 {
			newest = fmt.Sprintf("%d (term %d)", p.LastIndex, p.LastTerm)
		}
		rows = append(rows, []string{humanize.OrDash(p.Name), p.ID, p.Address, strconv.FormatBool(p.Voter), p.State,
			newest})
	}
	fmt.Fprintln(w)
	if err := cli.WriteTable(w, "Node|ID|Address|Voter|State|Newest Entry", rows); err != nil {
		return err
	}
	if len(v.InDoubt) > 0 {
		rows = nil
		for _, e := range v.InDoubt {
			rows = append(rows, []string{strconv.FormatUint(e.Index, 10), e.Description})
		}
		fmt.Fprintf(w, "\nEntries that may not be committed (the newest %d of %d)\n", len(v.InDoubt), v.InDoubtAll)
		if err := cli.WriteTable(w, "Entry|What it does", rows); err != nil {
			return err
		}
	}
	fmt.Fprintln(w, "\nConsequences")
	for _, text := range v.Risks {
		fmt.Fprintf(w, "  * %s\n", cli.OneLine(text))
	}
	if len(v.Refusals) > 0 {
		fmt.Fprintln(w, "\nReasons not to recover")
		for _, text := range v.Refusals {
			fmt.Fprintf(w, "  * %s\n", cli.OneLine(text))
		}
	}
	_, err := fmt.Fprintln(w)
	return err
}

func printRecovered(w io.Writer, resp *api.RecoverResponse, v *api.RecoveryView) error {
	_, err := fmt.Fprintf(w, `Recovered the cluster with server %s alone, at index %d, restore generation %d.
Nodes stop no allocation until they have reported what they run.

Next
  * On any other former server, stop the agent, move raft/ out of its data directory
    and start it again. It joins by itself.
  * Remove each server that will not return: drover node remove <node>
  * Replace it: drover invite --server prints the command for a new machine.
  * Check for three voters: drover operator raft list-peers, drover health
`, cmp.Or(v.Name, v.NodeID), resp.Index, resp.Generation)
	return err
}
