package volume

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/suggest"
)

// suggestUnitRestore prints the commands that restore the volumes which are written together with a restored one,
// unless the cluster keeps track of them.
func suggestUnitRestore(ctx context.Context, a *cli.App, c *api.Client, name, snapshot string) {
	v, _, err := c.Volume(ctx, name, api.QueryOptions{})
	if err != nil || v.Pool == nil || v.Pool.Primary() == nil || len(v.Pool.Primary().Status.Unit) == 0 {
		return // the restore has succeeded in any case
	}
	if info, err := c.AccessInfo(ctx); err == nil && info.Level >= feature.BackupContents {
		return
	}

	others, _, _ := c.Volumes(ctx, api.QueryOptions{}) // only adds details
	others = slices.DeleteFunc(others, func(o api.VolumeView) bool {
		inUnit := o.Pool != nil && o.Pool.ID != v.Pool.ID && slices.Contains(v.Pool.Primary().Status.Unit, o.Pool.ID)
		return !inUnit
	})

	fmt.Fprintln(a.Err, "It is written together with other volumes. Restore them too before you start the job, "+
		"unless you already have.")
	for _, o := range others {
		list, _ := c.VolumeSnapshots(ctx, o.Name, api.QueryOptions{}) // the suggested command shows the error
		fmt.Fprintln(a.Err, " ", restoreAdvice(o.Namespace, o.Name, snapshot, list))
	}
}

// restoreAdvice returns the command that restores a snapshot, if the volume's list has it. list may be nil.
func restoreAdvice(namespace, name, snapshot string, list *api.VolumeSnapshots) string {
	same := func(s api.VolumeSnapshot) bool { return s.Name == snapshot }
	if list != nil && slices.ContainsFunc(list.Snapshots, same) {
		return suggest.Command("volume restore", namespace, name, snapshot)
	}
	return fmt.Sprintf("Found no snapshot of that name for volume %q. Look for one of the same state: %s", name,
		suggest.Command("volume snapshot list", namespace, name))
}
