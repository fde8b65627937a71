package job

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/state"
)

// remains describes what outlasts the purge of a job. It omits what the token cannot read.
func (o *stopOptions) remains(ctx context.Context, c *api.Client, j *state.Job) (lines []string) {
	if !o.purge {
		return nil
	}

	var volumes []string
	existing, _, _ := api.All(ctx, c.Volumes, api.QueryOptions{Namespace: j.Namespace})
	for _, v := range existing {
		if v.Volume != nil && !v.Deleted && v.Type != api.VolumeTypeHost && mountsVolume(j, v.Name) {
			volumes = append(volumes, v.Name)
		}
	}
	if len(volumes) > 0 && !o.volumes { // planVolumeDeletion has named them
		lines = append(lines, fmt.Sprintf("Its volumes are kept: %s. To delete one with its data, run: %s",
			strings.Join(volumes, ", "), wording.Command("volume delete", j.Namespace, "NAME")))
	}

	isImported := func(t state.Task) bool {
		image, ok := t.TaskImage()
		if !ok {
			return false
		}
		_, _, err := c.Image(ctx, image, api.QueryOptions{})
		return err == nil
	}
	hasImported := func(g state.TaskGroup) bool { return slices.ContainsFunc(g.Tasks, isImported) }
	if slices.ContainsFunc(j.TaskGroups, hasImported) {
		lines = append(lines, "Its imported images are kept. To remove all unused ones, run: drover image prune")
	}

	// They may have the only password to the job's volumes.
	if jobfile.ReadsEnvFile(j) {
		lines = append(lines, "The values of its env files are kept. To delete them, run: "+
			wording.Command("var purge --prefix", j.Namespace, deploy.EnvFilePrefix(j.ID)))
	}
	return lines
}
