package volume

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// addSettingFlags adds --capacity and the policy flags, and returns a function that parses them.
func addSettingFlags(cmd *cobra.Command) func() (api.VolumeUpdateRequest, error) {
	policy := addPolicyFlags(cmd)
	capacity := cmd.Flags().String("capacity", "", "size of the volume, such as 20GiB")
	return func() (api.VolumeUpdateRequest, error) {
		req, err := policy.request()
		if err == nil {
			req.CapacityMB, err = capacityMB("--capacity", *capacity)
		}
		return req, err
	}
}

func newVolumeUpdate(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "update <volume>",
		Short: "Change the capacity, replicas or snapshot schedules of a pool volume",
		Long: `Change the settings of a pool volume while it is in use. Settings without a flag keep
their values. A volume can grow, but not shrink. --snapshot replaces all schedules.
A CSI volume accepts only --capacity, and a directory or a named volume only --backup.`,
		Example: `  drover volume update pg --capacity 40GiB
  drover volume update pg --replicas 2 --failover-after 30s
  drover volume update pg --snapshot every=1h,keep=24 --snapshot "cron=0 3 * * *,keep=14"`,
		SuggestFor:        []string{"resize", "grow", "expand", "set", "edit"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completeVolumes(a),
	}
	settings, backup := addSettingFlags(cmd), addBackupFlag(cmd)
	updateSnapshots := cmd.Flags().Bool("update-snapshots", true,
		"take a snapshot before each update; --update-snapshots=false lets updates proceed without one")
	detach := cmd.Flags().BoolP("detach", "d", false, "return without waiting for the volume to grow")
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		req, err := settings()
		if err != nil {
			return err
		}
		req.Backup = backup()
		if cmd.Flags().Changed("update-snapshots") {
			req.UpdateSnapshots = updateSnapshots
		}
		if req == (api.VolumeUpdateRequest{}) {
			return errors.New("nothing to change: specify a setting, such as --capacity or --replicas")
		}
		if _, err := c.UpdateVolume(ctx, args[0], req, api.WriteOptions{}); err != nil {
			return err
		}
		fmt.Fprintf(a.Out, "Updated volume %q.\n", args[0])
		if req.CapacityMB == 0 || *detach {
			return nil
		}
		m := &volumeMonitor{App: a, client: c, name: args[0]}
		return m.until(ctx, m.grown)
	})
	return cmd
}

// grown reports whether the primary's image has the volume's capacity.
func (m *volumeMonitor) grown(v *api.VolumeView) (done bool, err error) {
	if v.CSI != nil {
		return m.csiReady(v)
	}
	switch primary := primaryOf(v); {
	case primary == nil:
		return true, fmt.Errorf("volume %q is being deleted", m.name)
	case primary.Status.CapacityMB >= v.Pool.CapacityMB:
		_, err := fmt.Fprintf(m.Out, "Its capacity is now %s.\n", cli.Bytes(v.Pool.CapacityMB<<20))
		return true, err
	case v.Status == api.VolumeUnavailable || primary.Status.Problem != "":
		return true, fmt.Errorf("volume %q has not grown yet: %s: %s\n  It will grow as soon as that is resolved",
			m.name,
			v.NodeName, v.Replication.Members[0].Status)
	}
	return false, nil
}
