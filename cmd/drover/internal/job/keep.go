package job

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// keeping are the flags for keeping what is stored of a job, whatever its file says.
type keeping struct{ counts, resources bool }

func (k *keeping) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&k.counts, "preserve-counts", false, "keep the current counts of existing groups")
	cmd.Flags().BoolVar(&k.resources, "preserve-resources", false, "keep the current resources of existing tasks")
}

// arguments are the flags to repeat for keeping the same.
func (k *keeping) arguments() []string {
	var out []string
	if k.counts {
		out = append(out, "-preserve-counts")
	}
	if k.resources {
		out = append(out, "-preserve-resources")
	}
	return out
}

// apply takes over what is to be kept.
func (k *keeping) apply(ctx context.Context, c *api.Client, job *state.Job) error {
	if !k.counts && !k.resources {
		return nil
	}
	old, _, err := c.Job(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	if cli.IsNotFound(err) {
		return nil // it is new
	}
	if err != nil {
		return err
	}
	k.from(old.Job, job)
	return nil
}

func (k *keeping) from(old, job *state.Job) {
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		was := old.Group(g.Name)
		if was == nil {
			continue
		}
		if k.counts {
			g.Count = was.Count
		}
		for j := range g.Tasks {
			for _, t := range was.Tasks {
				if k.resources && t.Name == g.Tasks[j].Name {
					g.Tasks[j].Resources = t.Resources
				}
			}
		}
	}
}
