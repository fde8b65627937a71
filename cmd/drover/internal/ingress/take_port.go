package ingress

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newIngressTakePort(a *cli.App) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "take-port <port>...",
		Short: "Hand another program's ports over to the ingress and the jobs of a node",
		Long: `Once another program has listened on a port, the node leaves the port to that
program, even while it is stopped and after a reboot. This command hands the port
over. A route or a published port gets it immediately, and then keeps it.

Stop and disable the program first. The command fails while it is listening.`,
		Example: "  drover ingress take-port 80 443\n  drover ingress take-port 80 --node n2",
		Args:    cli.RangeArgs(1, 99),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			ports, err := parsePortNumbers(args)
			if err != nil {
				return err
			}

			resp, err := c.TakePorts(ctx, api.AgentRef{Node: node}, ports)
			if err != nil {
				return err
			}
			writeTakenPorts(a.Out, ports, resp.Taken)
			return nil
		}),
		ValidArgsFunction: cobra.NoFileCompletions,
	}

	cmd.Flags().StringVar(&node, "node", "", "`node`, by name or ID prefix (default: the connected agent)")
	_ = cmd.RegisterFlagCompletionFunc("node", // cannot fail: the flag is defined above
		func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
			return a.CompleteAgents(cmd, nil, word)
		})
	return cmd
}

// parsePortNumbers parses ports that are separate arguments, or separated by commas as for an entry point.
func parsePortNumbers(args []string) (ports []int, err error) {
	for text := range strings.SplitSeq(strings.Join(args, ","), ",") {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || port == 0 {
			return nil, fmt.Errorf("%q is not a port: use a number between 1 and 65535, such as 80", text)
		}
		ports = append(ports, int(port))
	}

	slices.Sort(ports)
	return slices.Compact(ports), nil
}

func writeTakenPorts(w io.Writer, requested []int, taken []api.TakenPort) {
	for _, p := range taken {
		fmt.Fprintf(w, "Handed port %d/%s over from %s to Drover.\n", p.Port, p.Protocol, cli.OneLine(p.Program))
	}

	for _, port := range requested {
		if !slices.ContainsFunc(taken, func(p api.TakenPort) bool { return p.Port == port }) {
			fmt.Fprintf(w, "Port %d belongs to no other program on this node.\n", port)
		}
	}
}
