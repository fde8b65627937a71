package manifest

import (
	"context"
	"errors"
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/suggest"
)

// checkPools refuses a project that gives a capacity to an existing volume of another type, before anything is built.
// The cluster refuses it only if an update would take a snapshot of that volume.
func (o *applyOptions) checkPools(ctx context.Context, c *api.Client) error {
	j, capacities := o.projectJob, map[string]int64{}
	for _, g := range j.TaskGroups {
		for _, r := range g.Volumes {
			if r.CapacityMB > 0 {
				capacities[r.Source] = r.CapacityMB
			}
		}
	}

	var steps string
	for _, name := range cli.SortedKeys(capacities) {
		switch v, err := (filler{c: c, job: j}).volume(ctx, name); {
		case errors.Is(err, api.ErrForbidden):
		case err != nil:
			return err
		case v == nil, v.Type == api.VolumeTypePool, v.Status == api.VolumeDeleting:
		case v.Type == api.VolumeTypeCreated, v.Type == api.VolumeTypeNamed:
			steps += fmt.Sprintf("\n    %s --capacity %dMiB", suggest.Command("volume convert", j.Namespace, name),
				capacities[name])
		default:
			return fmt.Errorf("nothing was applied because volume %q has the type %s, and only a pool volume has a "+
				"capacity\n  Remove its x-drover key, or choose another name", name, v.Type)
		}
	}
	if steps == "" {
		return nil
	}

	if o.storedProject != nil && !o.storedProject.Stop {
		steps = "\n    " + suggest.Command("job stop", j.Namespace, j.ID) + steps
	}
	return errors.New("nothing was applied because a volume with a capacity exists as a directory\n" +
		"  To convert it with its data, run this and apply again:" + steps)
}
