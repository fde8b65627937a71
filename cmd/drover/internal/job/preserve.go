package job

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// preserveOptions holds the flags that say what a job file may replace of the registered job.
type preserveOptions struct {
	counts, resources bool
	allow             api.Allow
}

func (p *preserveOptions) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.counts, "preserve-counts", false, "keep the current counts of existing groups")
	cmd.Flags().BoolVar(&p.resources, "preserve-resources", false, "keep the current resources of existing tasks")
	cmd.Flags().BoolVar(&p.allow.Removals, "prune", false,
		"remove the services, volumes, secrets and routes of an applied project that the file lacks")
	cmd.Flags().BoolVar(&p.allow.Moves, "allow-moves", false,
		"let the services of an applied project leave their address and image volumes behind")
}

// arguments returns the flags that another command needs to preserve the same values.
func (p *preserveOptions) arguments() []string {
	var out []string
	if p.counts {
		out = append(out, "--preserve-counts")
	}
	if p.resources {
		out = append(out, "--preserve-resources")
	}
	if p.allow.Removals {
		out = append(out, "--prune")
	}
	if p.allow.Moves {
		out = append(out, "--allow-moves")
	}
	return out
}

// apply fetches the registered version of job, if any, and copies the preserved values into job.
func (p *preserveOptions) apply(ctx context.Context, c *api.Client, job *state.Job) error {
	if !p.counts && !p.resources {
		return nil
	}
	old, _, err := c.Job(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	if cli.IsNotFound(err) {
		return nil // a new job has nothing to preserve
	}
	if err != nil {
		return err
	}
	p.copyFrom(old.Job, job)
	return nil
}

func (p *preserveOptions) copyFrom(old, job *state.Job) {
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		oldGroup := old.Group(g.Name)
		if oldGroup == nil {
			continue
		}
		if p.counts {
			g.Count = old.PreservedCount(g)
		}
		for j := range g.Tasks {
			for _, t := range oldGroup.Tasks {
				if p.resources && t.Name == g.Tasks[j].Name {
					g.Tasks[j].Resources = t.Resources
				}
			}
		}
	}
}
