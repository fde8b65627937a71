package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func newOperatorNetwork(a *app) *cobra.Command {
	return noun("network", "Manage the network configuration",
		"  drover operator network get-config\n  drover operator network set-config --default-mode bridge",
		newNetworkGet(a),
		newNetworkSet(a),
	)
}

func newNetworkGet(a *app) *cobra.Command {
	s := output{example: "DefaultMode"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:     "get-config",
		Short:   "Show the network configuration",
		Example: "  drover operator network get-config\n  drover operator network get-config --json",
		Args:    arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			got, err := fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (*api.NetworkConfig, api.QueryMeta, error) { return c.NetworkConfig(ctx, q) })
			if err != nil {
				return err
			}
			return s.print(a.out, got, func(w io.Writer) error { return facts(w, "Default Mode", got.DefaultMode) })
		}),
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	return cmd
}

func newNetworkSet(a *app) *cobra.Command {
	var cfg api.NetworkConfig
	cmd := &cobra.Command{
		Use:   "set-config",
		Short: "Change the network configuration",
		Long: `Set the network mode of containers whose job names none.

  bridge  each allocation has its own network, and only declared ports are published
  host    containers use the node's network, where all their ports are reachable

New clusters have bridge, upgraded ones host. Stored jobs stay as they are: a job gets
the new default when its file is run again, and "drover job plan" shows the change.`,
		Example: "  drover operator network set-config --default-mode bridge",
		Args:    arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			if cfg.DefaultMode == "" {
				return errors.New("nothing to set: use --default-mode bridge or --default-mode host")
			}
			if _, err := c.SetNetworkConfig(ctx, cfg, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.out, "The default network mode is %s. Stored jobs keep their modes until their files are "+
				"run again.\n", cfg.DefaultMode)
			return nil
		}),
	}
	cmd.Flags().StringVar(&cfg.DefaultMode, "default-mode", "", "network `mode` of containers: bridge or host")
	completeFlag(cmd, "default-mode", []string{state.NetworkBridge, state.NetworkHost})
	return cmd
}
