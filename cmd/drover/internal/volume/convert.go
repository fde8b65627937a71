package volume

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func newVolumeConvert(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "convert <volume>",
		Short: "Convert a directory to a pool volume",
		Long: `Copy a volume that is a plain directory into the storage pool of its node, so that it has
snapshots, can have replicas and follows a drain. Without --capacity, it grows as it fills.

The cluster checks that the pool has room, stops the allocations that use the volume, and
starts them again after the copy, even if this command is interrupted.

The directory is deleted only after the copy has been compared with it. If anything
fails, the volume remains a directory with all of its data.`,
		Example: `  drover volume convert data
  drover volume convert data --capacity 20GiB --replicas 1`,
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completeVolumes(a),
	}
	settings := addSettingFlags(cmd)
	detach := cmd.Flags().BoolP("detach", "d", false, "return without waiting for the conversion to finish")
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		req, err := settings()
		if err != nil {
			return err
		}

		before, _, err := c.Volume(ctx, args[0], api.QueryOptions{})
		if err == nil {
			_, err = c.ConvertVolume(ctx, args[0], req, api.WriteOptions{})
		}
		if err != nil {
			return err
		}

		fmt.Fprintf(a.Out, "Converting volume %q.\n", args[0])
		if *detach {
			return nil
		}
		return (&volumeMonitor{App: a, client: c, name: args[0]}).waitForConversion(ctx, before)
	})
	return cmd
}

// waitForConversion waits until a directory is a pool volume, and its allocations are running again.
func (m *volumeMonitor) waitForConversion(ctx context.Context, before *api.VolumeView) error {
	var converted time.Time
	return m.until(ctx, func(v *api.VolumeView) (bool, error) {
		switch {
		case !converted.IsZero():
		case v.Conversion != nil:
			return false, nil
		case v.Pool == nil:
			return true, fmt.Errorf("volume %q remains a directory: %s", m.name, v.Problem)
		default:
			if done, err := m.poolCreated(v); !done || err != nil || countRunning(before) == 0 {
				return done, err
			}
			converted = time.Now()
		}

		if countRunning(v) >= countRunning(before) {
			_, err := fmt.Fprintln(m.Out, "Its tasks are running again.")
			return true, err
		}
		if time.Since(converted) > restartWait {
			return true, fmt.Errorf("volume %q is converted, but its tasks are not running again after %s\n  See `%s`",
				m.name, wording.Duration(restartWait), whyStopped(before, v))
		}
		return false, nil
	})
}

// whyStopped returns the command that explains a job that used a volume before, preferably one that no longer does.
func whyStopped(before, now *api.VolumeView) string {
	running := map[string]bool{}
	for _, u := range now.Allocations {
		running[u.Name] = running[u.Name] || u.ClientStatus == state.ClientRunning
	}

	stopped := before.Allocations[0]
	for _, u := range before.Allocations {
		if !running[u.Name] {
			stopped = u
		}
	}
	return wording.Command("job why", stopped.Namespace, stopped.JobID)
}
