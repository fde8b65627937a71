package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newOperatorNetwork(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("network", "Manage the network configuration",
		"  drover operator network get-config\n  drover operator network set-config --default-mode bridge",
		newNetworkGet(a),
		newNetworkSet(a),
	)
}

func newNetworkGet(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "DefaultMode"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "get-config",
		Short:   "Show the network configuration",
		Example: "  drover operator network get-config\n  drover operator network get-config --json",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			got, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (*api.NetworkConfig, api.QueryMeta, error) { return c.NetworkConfig(ctx, q) })
			if err != nil {
				return err
			}
			return s.Print(a.Out, got, func(w io.Writer) error {
				mtu := "auto"
				if got.MTU != nil && *got.MTU != 0 {
					mtu = strconv.Itoa(*got.MTU)
				}
				return cli.WriteKeyValues(w, "Default Mode", got.DefaultMode, "Encryption", got.Encryption, "MTU", mtu)
			})
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

const networkSetHelp = `Update the network configuration. Settings without a flag are unchanged.

--default-mode is the network mode of containers whose job does not specify one:
  bridge  each allocation has its own network, and only declared ports are published
  host    containers use the node's network, where all their ports are reachable
The default is bridge for new clusters and host for upgraded ones. Stored jobs are
unchanged: a job gets the new default when its file is run again, and
"drover job plan" shows the change.

--encryption applies to traffic between allocations on different nodes:
  required   encrypt, and block the traffic of nodes that cannot (the default)
  preferred  send plaintext to and from nodes that have never been able to encrypt
  off        disable encryption

--mtu is the MTU of the allocations' interfaces. With auto, each node uses the MTU of
its link minus 60 bytes with WireGuard, or minus 36 without. Running allocations are
not restarted.

--rehearsal-outbound lets the jobs of a restored, passive cluster connect to the
outside with their real secrets, and starts those that use the host network.`

func newNetworkSet(a *cli.App) *cobra.Command {
	var cfg api.NetworkConfig
	var mtu string
	cmd := &cobra.Command{
		Use:   "set-config",
		Short: "Update the network configuration",
		Long:  networkSetHelp,
		Example: "  drover operator network set-config --default-mode bridge\n" +
			"  drover operator network set-config --mtu 1340",
		Args: cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if mtu != "" {
				n, err := strconv.Atoi(mtu)
				if err != nil && mtu != "auto" {
					return fmt.Errorf("--mtu takes a number of bytes or auto, got %q", mtu)
				}
				cfg.MTU = &n
			}
			if cfg == (api.NetworkConfig{}) {
				return errors.New("nothing to set: use --default-mode bridge or --default-mode host, --encryption " +
					"or --mtu")
			}
			if _, err := c.SetNetworkConfig(ctx, cfg, api.WriteOptions{}); err != nil {
				return err
			}
			writeNetworkChange(a.Out, cfg)
			return nil
		}),
	}
	cmd.Flags().StringVar(&cfg.DefaultMode, "default-mode", "", "network `mode` of containers: bridge or host")
	cmd.Flags().StringVar(&cfg.Encryption, "encryption", "", "encryption `mode`: required, preferred or off")
	cmd.Flags().StringVar(&mtu, "mtu", "", "MTU of allocations in `bytes`, or auto")
	cmd.Flags().BoolFunc("rehearsal-outbound", "let the jobs of a passive cluster reach the outside",
		func(text string) error {
			allowed, err := strconv.ParseBool(text)
			cfg.RehearsalOutbound = &allowed
			return err
		})
	cli.CompleteFlag(cmd, "default-mode", []string{state.NetworkBridge, state.NetworkHost})
	cli.CompleteFlag(cmd, "encryption", []string{state.EncryptionPreferred, state.EncryptionRequired,
		state.EncryptionOff})
	cli.CompleteFlag(cmd, "mtu", []string{"auto"})
	return cmd
}

func writeNetworkChange(w io.Writer, cfg api.NetworkConfig) {
	switch allowed := cfg.RehearsalOutbound; {
	case allowed == nil:
	case *allowed:
		fmt.Fprintln(w, "The jobs of this passive cluster can connect to the outside.")
	default:
		fmt.Fprintln(w, "New connections to the outside are refused, except from running tasks on the host network.")
	}
	if cfg.DefaultMode != "" {
		fmt.Fprintf(w, "The default network mode is %s. Stored jobs keep their modes until their files are "+
			"run again.\n", cfg.DefaultMode)
	}
	switch cfg.Encryption {
	case state.EncryptionPreferred:
		fmt.Fprintln(w, "Encryption is preferred. `drover health` warns of links that are not encrypted.")
	case state.EncryptionRequired:
		fmt.Fprintln(w, "Encryption is required. `drover health` lists the nodes whose traffic is now blocked.")
	case state.EncryptionOff:
		fmt.Fprintln(w, "Encryption is off. Traffic between allocations of one site crosses the network in plaintext.")
	}
	switch {
	case cfg.MTU == nil:
	case *cfg.MTU == 0:
		fmt.Fprintln(w, "The MTU is derived from each node's link. This also applies to running allocations.")
	default:
		fmt.Fprintf(w, "The MTU is %d. This also applies to running allocations.\n", *cfg.MTU)
	}
}
