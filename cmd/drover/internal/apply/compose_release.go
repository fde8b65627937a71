package apply

import (
	"context"
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// printSchedules names the periodic jobs of the project's scheduled services.
func (o *applyOptions) printSchedules(w io.Writer) {
	j, when := o.projectJob, ", once the deployment has succeeded"
	if j == nil {
		return
	}
	if o.wait {
		when = ""
	}

	for _, g := range j.TaskGroups {
		if g.Schedule != nil {
			fmt.Fprintf(w, "Service %q runs as the periodic job %q%s.\n", g.Name, j.ScheduleID(g.Name), when)
		}
	}
}

// explainFailedRelease tells what the cluster does next, if the deployment of this apply has failed.
func (o *applyOptions) explainFailedRelease(ctx context.Context, a *cli.App, c *api.Client) {
	if o.storedProject == nil || !o.project.Extended {
		return
	}

	j, _, err := c.Job(ctx, o.projectJob.ID, api.QueryOptions{Namespace: o.projectJob.Namespace})
	if err != nil || j.Version == o.storedProject.Version { // the apply's own error is the one to report
		return
	}
	if len(snaprestore.Advice(j.Job, a.CommandLine)) > 0 {
		return // the monitor has printed the choices
	}
	if r := j.Rollout; r.Failed() && !r.Fresh && !r.AwaitsBefore() && !r.AwaitsSnapshots() {
		fmt.Fprintln(a.Out, "Services without data return to the previous release, if there is one. To return all "+
			"services, run:", a.CommandLine("stack revert", j.Namespace, o.stack))
	}
}
