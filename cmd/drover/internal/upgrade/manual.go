package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/feature"
)

const manualSteps = "On each one, install the package, or replace the binary and run `systemctl restart drover`."

// writeManual lists the nodes that the cluster cannot change, each with its reason.
func writeManual(w io.Writer, verb string, nodes []string) {
	if len(nodes) > 0 {
		fmt.Fprintf(w, "\nThese nodes must be %s by hand:%s\n%s\n", verb, bullets(nodes), manualSteps)
	}
}

// withClient returns a RunE function that calls do, and names the agents that are too old for its requests.
func withClient(a *cli.App, do func(context.Context, *api.Client) error) func(*cobra.Command, []string) error {
	return a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
		err := do(ctx, c)
		if !cli.IsUpgradePending(err) {
			return err
		}

		resp, membersErr := c.AgentMembers(ctx)
		if membersErr != nil {
			return err
		}
		return explainTooOld(err, resp)
	})
}

func explainTooOld(err error, resp *api.MembersResponse) error {
	var servers []string
	for _, m := range resp.Members {
		if m.Server && m.Status != api.MemberLeft && m.Level < feature.Upgrades {
			servers = append(servers, fmt.Sprintf("%s (%s)", m.Name, m.Version))
		}
	}

	switch {
	case len(servers) > 0:
		return fmt.Errorf("these servers are too old for `drover upgrade`:%s\n"+
			"  Upgrade them by hand, one at a time and the leader last.\n  %s\n"+
			"  Before the next one, wait until `drover server members` shows the new build",
			bullets(servers), manualSteps)
	case errors.Is(err, &api.Error{Code: api.CodeNoRoute}):
		return fmt.Errorf("the agent %s is too old for `drover upgrade`\n"+
			"  Connect to a server with --address, or upgrade the agent by hand.\n  %s",
			cli.OneLine(resp.ServerName), manualSteps)
	}
	return err
}
