package upgrade

import (
	"context"
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/upgrade"
)

const manualSteps = "On each one, install the package, or replace the binary and run `systemctl restart drover`."

// writeManual lists the nodes that the cluster cannot change, each with its reason.
func writeManual(w io.Writer, verb string, nodes []string) {
	if len(nodes) > 0 {
		fmt.Fprintf(w, "\nThese nodes must be %s by hand:%s\n%s\n", verb, bullets(nodes), manualSteps)
	}
}

// checkAgents returns an error if a running agent is too old for this version. The leader that makes the plan may have
// the previous version, which still accepts such agents.
func checkAgents(ctx context.Context, c *api.Client) error {
	resp, err := c.AgentMembers(ctx)
	if err != nil {
		return err
	}

	var old []string
	for _, m := range resp.Members {
		if m.Status == api.MemberAlive && m.Level < feature.MinLevel {
			old = append(old, cli.OneLine(m.Name))
		}
	}
	if err := upgrade.CheckAgents(old); err != nil {
		return fmt.Errorf("%w\n  %s", err, manualSteps)
	}
	return nil
}
