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
)

func newRecover(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Leader"}
	var yes, force, dryRun bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover a cluster that has lost quorum",
		Long: `Recover a cluster that has permanently lost a majority of its servers. Run this
command as root on the surviving server, while its agent is running. If several
servers survive, use the one with the newest log. From another machine, use a
context, or --address with a token and the CA certificate.

The command shows the remaining servers and the data at risk, and prompts before it
changes anything. The surviving server then becomes the only voter and the leader.
Tasks keep running and nodes reconnect. Former servers rejoin once you move raft/
out of their data directories. New servers need an invitation and "drover join".

If the servers are only stopped or partitioned, bring them back instead, which loses
no data. Recovery is refused while there is a leader. Without --force, it is also
refused while a quorum is reachable or another server has a newer log.`,
		Example: `  sudo drover operator recover --dry-run
  sudo drover operator recover`,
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
				if err := a.Confirm(fmt.Sprintf("Recover the cluster with %s as its only server?",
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
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&force, "force", false,
		"recover even if other servers respond; log entries that only they have are lost")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would happen and exit")
	return cmd
}

// surveyRecovery connects to the surviving server and returns its view of the cluster. Tokens cannot be created without
// a leader, so root uses the local socket even if --address or a context selects the local agent by IP address.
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

// isLocalAgent reports whether address belongs to the only agent on this machine.
func isLocalAgent(a *cli.App, address string) bool {
	agents := a.LocalAgents().Own
	localAddrs, err := net.InterfaceAddrs()
	return err == nil && len(agents) == 1 && sameListener(address, agents[0].URL, localAddrs)
}

// sameListener reports whether address has the same port as the URL local, and one of this machine's IP addresses.
func sameListener(address, local string, localAddrs []net.Addr) bool {
	hostPort := func(url string) (netip.AddrPort, error) {
		if _, rest, ok := strings.Cut(url, "://"); ok {
			url = rest
		}
		return netip.ParseAddrPort(strings.Replace(strings.TrimSuffix(url, "/"), "localhost:", "127.0.0.1:", 1))
	}
	target, err := hostPort(address)
	agent, localErr := hostPort(local)
	return err == nil && localErr == nil && target.Port() == agent.Port() && slices.ContainsFunc(localAddrs,
		func(x net.Addr) bool {
			n, ok := x.(*net.IPNet)
			return ok && n.IP.Equal(target.Addr().AsSlice())
		})
}

// describeServerState translates the state of a server for display. The API's values cannot change.
func describeServerState(state string) string {
	switch state {
	case api.ServerAnswers:
		return "reachable, has a log"
	case api.ServerWiped:
		return "reachable, empty log"
	case api.ServerOther:
		return "address used by another server"
	case api.ServerSilent:
		return "unreachable"
	case api.ServerWaiting:
		return "not in the configuration, waiting to join"
	}
	return state
}

func printSurvey(w io.Writer, v *api.RecoveryView) error {
	if err := cli.WriteKeyValues(w,
		"Server", fmt.Sprintf("%s (%s)", v.Name, v.NodeID), "Cluster ID", v.ClusterID,
		"Leader", cmp.Or(v.Leader, "none"),
		"Newest Entry", fmt.Sprintf("%d (term %d)", v.LastIndex, v.LastTerm),
		"Known Committed", strconv.FormatUint(v.CommitIndex, 10),
		"In Touch", fmt.Sprintf("%s (%s)", cli.Ago(v.InTouch, time.Now()), cli.Time(v.InTouch)),
	); err != nil {
		return err
	}
	var rows [][]string
	for _, p := range v.Servers {
		newest := "-"
		if p.LastIndex > 0 {
			newest = fmt.Sprintf("%d (term %d)", p.LastIndex, p.LastTerm)
		}
		rows = append(rows, []string{cli.OrDash(p.Name), p.ID, p.Address, strconv.FormatBool(p.Voter),
			describeServerState(p.State),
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
	_, err := fmt.Fprintf(w, `Recovered the cluster with %s as its only server, at index %d, restore generation %d.
No allocations are stopped until their nodes have reported their state.

Next steps
  * On every other former server, stop the agent, move raft/ out of its data directory
    and restart the agent. It rejoins automatically.
  * Remove each server that will not return: drover node remove <node>
  * Replace it: drover invite --server prints the command for a new machine.
  * Check for three voters: drover operator raft list-peers, drover health
`, cmp.Or(v.Name, v.NodeID), resp.Index, resp.Generation)
	return err
}
