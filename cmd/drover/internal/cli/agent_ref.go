package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// AgentSelector holds the flags that select an agent.
type AgentSelector struct{ node, server string }

// AddFlags registers the flags on cmd.
func (r *AgentSelector) AddFlags(cmd *cobra.Command, a *App) {
	fs := cmd.Flags()
	fs.StringVar(&r.node, "node", "", "`agent` to query, by name or node ID prefix (default: the connected agent)")
	fs.StringVar(&r.server, "server", "", "`server`, by name or node ID prefix, or \"leader\"")
	fs.StringVar(&r.node, "node-id", "", "alias for --node")
	fs.StringVar(&r.server, "server-id", "", "alias for --server")
	_ = fs.MarkHidden("node-id") // cannot fail: the flags are defined above
	_ = fs.MarkHidden("server-id")
	complete := func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.CompleteAgents(cmd, nil, word)
	}
	_ = cmd.RegisterFlagCompletionFunc("node", complete)
	_ = cmd.RegisterFlagCompletionFunc("server", complete)
}

// Ref returns the agent that the flags select.
func (r *AgentSelector) Ref() (api.AgentRef, error) {
	if r.node != "" && r.server != "" {
		return api.AgentRef{}, errors.New("use either --node or --server, not both")
	}
	return api.AgentRef{Node: r.node, Server: r.server}, nil
}

// CompleteAgents completes the names of gossip members.
func (a *App) CompleteAgents(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
		members, err := c.AgentMembers(ctx)
		if err != nil {
			return nil, err
		}
		var out []string
		for _, m := range members.Members {
			out = AppendCompletion(out, word, m.Name, MemberRole(m)+" "+m.Status)
			if word != "" {
				out = AppendCompletion(out, word, m.ID, m.Name+" "+m.Status)
			}
		}
		return out, nil
	})
}

// MemberRole returns the role of a gossip member, for display.
func MemberRole(m api.Member) string {
	if m.Server {
		return "server"
	}
	return "client"
}
