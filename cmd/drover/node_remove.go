package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

func newNodeRemove(a *app) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "remove <node>",
		Short: "Take a node out of the cluster for good",
		Long: `Take a node out of the cluster for good, for example because it was stolen: its keys
open nothing any more, and its allocations are replaced at once. What runs on it goes
on until somebody stops it there. To come back it needs a new invitation. The variables
that it could read are listed. Its volume claims are released, as by "drover node lost".

Drain a node first that you can still reach: drover node drain.`,
		Example:    "  drover node remove m7",
		SuggestFor: []string{"rm", "delete", "purge"},
		Args:       arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, n, err := a.oneNode(cmd.Context(), args, false)
			if err != nil {
				return err
			}
			if !yes && isTerminal(a.in) {
				question := fmt.Sprintf("Remove node %s for good, and replace its allocations?", n.Name)
				if err := a.confirm(question); err != nil {
					return err
				}
			}
			done, err := c.RemoveNode(cmd.Context(), n.ID, api.WriteOptions{})
			if err != nil {
				return err
			}
			fmt.Fprintf(a.out, "Removed node %s (%s); its allocations will be replaced.\n", n.Name,
				shortID(n.ID, false))
			writeExposed(a.out, done)
			return nil
		},
		ValidArgsFunction: a.completeNodes,
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}

// writeExposed says what a thief would have found on a node.
func writeExposed(w io.Writer, r *api.NodeRemoval) {
	if r.Server {
		fmt.Fprint(w, "It was a server. If it was stolen, replace the keys that it had:\n"+
			"  drover operator ca rotate --distrust\n  drover operator keyring rotate\n"+
			"  drover operator recovery-code --rotate\n")
	}
	if n := len(r.Variables) + r.Hidden; n > 0 {
		fmt.Fprintf(w, "It could read %s. If it was stolen, put new values:\n", plural(n, "variable"))
	}
	for _, v := range r.Variables {
		fmt.Fprintf(w, "  %s (namespace %s)\n", v.Path, v.Namespace)
	}
	if r.Hidden > 0 {
		fmt.Fprintf(w, "  %d that you may not list\n", r.Hidden)
	}
}
