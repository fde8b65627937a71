package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// agentRef are the flags that select an agent.
type agentRef struct{ node, server string }

func (r *agentRef) addFlags(cmd *cobra.Command, a *app) {
	fs := cmd.Flags()
	fs.StringVar(&r.node, "node", "", "`agent`, by name or node ID prefix (default: the one you are connected to)")
	fs.StringVar(&r.server, "server", "", "`server`, by name or node ID prefix, or \"leader\"")
	fs.StringVar(&r.node, "node-id", "", "the same as --node")
	fs.StringVar(&r.server, "server-id", "", "the same as --server")
	_, _ = fs.MarkHidden("node-id"), fs.MarkHidden("server-id") // they exist
	complete := func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.completeAgents(cmd, nil, word)
	}
	_ = cmd.RegisterFlagCompletionFunc("node", complete)
	_ = cmd.RegisterFlagCompletionFunc("server", complete)
}

func (r *agentRef) ref() (api.AgentRef, error) {
	if r.node != "" && r.server != "" {
		return api.AgentRef{}, errors.New("use either --node or --server, not both")
	}
	return api.AgentRef{Node: r.node, Server: r.server}, nil
}

// completeAgents offers the members that gossip knows.
func (a *app) completeAgents(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
		members, err := c.AgentMembers(ctx)
		if err != nil {
			return nil, err
		}
		var out []string
		for _, m := range members.Members {
			out = offer(out, word, m.Name, roleOf(m)+" "+m.Status)
			if word != "" {
				out = offer(out, word, m.ID, m.Name+" "+m.Status)
			}
		}
		return out, nil
	})
}
