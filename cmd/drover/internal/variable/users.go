package variable

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/state"
)

// printVariableUsers reports which jobs a write affects, and warns if a job's name was mistaken for its variable.
func printVariableUsers(ctx context.Context, a *cli.App, c *api.Client, v *api.VariableMetadata) {
	q := api.QueryOptions{Namespace: v.Namespace}
	info, _, err := c.VariableInfo(ctx, v.Path, q)
	if err != nil || info.JobsHidden {
		return // the write has succeeded, and needs no permission to read jobs
	}

	var restarting, others []string
	for _, j := range info.Jobs {
		if slices.Contains(j.ChangeModes, state.ChangeRestart) {
			restarting = append(restarting, j.JobID)
		} else {
			others = append(others, j.JobID)
		}
	}
	if len(restarting) > 0 {
		fmt.Fprintf(a.Err, "Jobs that restart if a value they use has changed: %s\n", cli.JoinNames(restarting))
	}
	if len(others) > 0 {
		fmt.Fprintf(a.Err, "Jobs that read the variable: %s\n", cli.JoinNames(others))
	}
	if len(info.Jobs) > 0 {
		return
	}

	if job, _, err := c.Job(ctx, v.Path, q); err == nil && !job.Stop {
		fmt.Fprintf(a.Err, "Warning: no job reads %q. The secrets of job %s are in the variable nomad/jobs/%s.\n",
			v.Path, job.ID, job.ID)
	}
}

// warnOfEnvFile warns if items were written to the variable of a job that takes its values from an env file instead.
func warnOfEnvFile(ctx context.Context, a *cli.App, c *api.Client, v *api.VariableMetadata, items map[string]string) {
	id, ofJob := strings.CutPrefix(v.Path, deploy.SecretPath(""))
	if !ofJob {
		return
	}
	job, _, err := c.Job(ctx, id, api.QueryOptions{Namespace: v.Namespace})
	if err != nil || !jobfile.ReadsEnvFile(job.Job) {
		return
	}

	passed := func(name string) bool { return jobfile.PassesSecret(job.Job, name) }
	if names := slices.DeleteFunc(cli.SortedKeys(items), passed); len(names) > 0 {
		command := "deploy --name " + id + " --secret " + strings.Join(names, " --secret ")
		fmt.Fprintf(a.Err, "Warning: job %q keeps the values of its env file. To pass %s from this variable, run: %s\n",
			id, cli.JoinNames(names), wording.Command(command, v.Namespace))
	}
}
