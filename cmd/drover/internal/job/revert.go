package job

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

func newJobRevert(a *cli.App) *cobra.Command {
	var f MonitorOptions
	var prior cli.OptionalUint
	var yes, data bool
	cmd := &cobra.Command{
		Use:   "revert <job> [version]",
		Short: "Revert a job to an earlier version",
		Long: `Revert a job to an earlier version, specified by number or tag. Reverting creates
a new version with the old specification. Use "drover job history" to list the
versions.

The command first lists what changes besides the image, such as volumes, host names
and secrets. If it lists anything on a terminal, it then prompts.

The default is the last stable version: the newest one that became healthy and that
differs from the current version in more than its counts. If there is none, it is
the newest with which a group served. For a job without deployments, such as a
batch job, it is the newest that is not known to have failed.

With --data, the job's pool volumes return to their contents from
before the update, and the jobs that use them stop meanwhile. Later writes are kept
only in a snapshot. The default is then the version that served before the latest
update, even if a rollback has brought it back without its data. The command always
prompts, unless --yes is set. Interrupting it does not stop the restore.`,
		Example: "  drover job revert hello\n  drover job revert hello 3\n" +
			"  drover job revert hello stable    # by tag\n  drover job revert shop --data     # undo a migration",
		SuggestFor: []string{"rollback", "undo"},
		Args:       cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			started := time.Now()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}

			if data {
				return revertJobData(ctx, a, c, &f, job, args[1:], prior.Value, yes)
			}

			var to *state.Job
			if len(args) == 2 {
				to, err = findVersion(ctx, c, job, versionName(args[1]))
			} else {
				to, err = chooseStableVersion(ctx, a, c, job)
				prior.Value = cmp.Or(prior.Value, &job.Version) // the choice depends on it
			}
			if err != nil {
				return err
			}

			if prompted, err := confirmJobRevert(ctx, a, c, job, to.Version, yes, false); err != nil {
				return err
			} else if prompted { // the answer applies to the listed changes
				started, prior.Value = time.Now(), cmp.Or(prior.Value, &job.Version)
			}

			resp, err := c.RevertJob(ctx, job.ID, to.Version, prior.Value, f.Write(job.Namespace))
			if err != nil {
				return err
			}

			created := fmt.Sprintf("the new version is %d", resp.Version)
			if IsRenumbered(resp) {
				created = fmt.Sprintf("stack %q is now at version %d", resp.Stack, resp.StackVersion)
			}
			fmt.Fprintf(a.Out, "Reverted job %q to version %d; %s.\n", job.ID, to.Version, created)
			for _, w := range resp.Warnings {
				fmt.Fprintln(a.Err, "Warning:", w)
			}
			return f.Monitor(ctx, a, c, resp, started)
		}),
		ValidArgsFunction: completeVersions(a),
	}
	f.AddFlags(cmd)
	cli.AddIgnoredFlags(cmd.Flags(), "consul-token", "vault-token")
	cmd.Flags().Var(&prior, "prior-version", "revert only if the job's current version is this `version`")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt")
	cmd.Flags().BoolVar(&data, "data", false, "also restore the pool volumes to their contents from before the update")
	return cmd
}

func revertJobData(ctx context.Context, a *cli.App, c *api.Client, f *MonitorOptions, job api.JobListItem,
	version []string, prior *uint64, yes bool) error {
	revert := DataRevert{Kind: "job", Namespace: job.Namespace, Name: job.ID, Yes: yes, Send: c.RevertJobData}
	if len(version) > 0 {
		to, err := findVersion(ctx, c, job, versionName(version[0]))
		if err != nil {
			return err
		}
		revert.Version = &to.Version
	}

	revert.Describe = func(to uint64) error {
		// The dry run has been made, so its digest covers any later change.
		now, _, err := c.Job(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
		if err != nil {
			return err
		}
		if prior != nil && *prior != now.Version {
			return fmt.Errorf("job %s is at version %d, not %d", job.ID, now.Version, *prior)
		}
		_, err = confirmJobRevert(ctx, a, c, job, to, true, true)
		return err
	}

	applied, err := revert.Run(ctx, a, c, f)
	if err != nil {
		return err
	}
	return f.Monitor(ctx, a, c, &applied.Jobs[0], time.Now())
}

func confirmJobRevert(
	ctx context.Context, a *cli.App, c *api.Client, job api.JobListItem, to uint64, yes, withData bool,
) (prompted bool, err error) {
	if to == job.Version { // the revert reports it
		return false, nil
	}

	d, err := Compare(ctx, c, job.Namespace, job.ID, job.Version, to)
	if err != nil {
		return false, err
	}

	listed := d.WriteRevert(a.Out)
	if !withData {
		d.WarnOfNewerData(a.Err)
	}
	if !listed || yes {
		return false, nil
	}
	return ConfirmRevert(a, "job", job.ID, to)
}

// chooseStableVersion returns the version that a job is reverted to by default, and announces it.
func chooseStableVersion(ctx context.Context, a *cli.App, c *api.Client, job api.JobListItem) (*state.Job, error) {
	resp, _, err := c.JobVersions(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	if err != nil {
		return nil, err
	}

	failed, err := failedVersions(ctx, c, resp.Versions)
	if err != nil {
		return nil, err
	}

	to := lastStableVersion(resp.Versions, failed)
	if to == nil {
		return nil, fmt.Errorf("job %q has no earlier stable version that differs in more than its counts\n"+
			"  Name one of the versions that `%s` lists", job.ID, a.CommandLine("job history", job.Namespace, job.ID))
	}

	current, kind := resp.Versions[0], "stable version"
	if to.Rollout == nil {
		kind = "version without a known failure"
	} else if !becameHealthy(to.Rollout) {
		kind = "partly healthy version"
	}
	fmt.Fprintf(a.Out, "Version %d is the last %s that differs from version %d.\n", to.Version, kind, current.Version)
	return to, nil
}

// lastStableVersion returns the newest version that became healthy and differs from the first of versions in more than
// its counts, or else lastServedVersion. If the job has no deployments, a version is stable unless it is among the
// failed ones.
func lastStableVersion(versions []*state.Job, failed map[uint64]bool) *state.Job {
	for _, v := range versions {
		current := versions[0]
		purged := v.CreateIndex != current.CreateIndex
		unmonitored := current.Rollout == nil && v.Rollout == nil
		stable := becameHealthy(v.Rollout) || unmonitored && !failed[v.Version]
		if !purged && stable && !withoutCounts(v).SpecEqual(withoutCounts(current)) {
			return v
		}
	}
	return lastServedVersion(versions)
}

// lastServedVersion returns the newest version with which a group served that the first of versions has changed, or
// nil.
func lastServedVersion(versions []*state.Job) *state.Job {
	for _, v := range versions {
		current := versions[0]
		if v.CreateIndex != current.CreateIndex || v.Rollout == nil {
			continue
		}

		for name, g := range v.Rollout.Groups {
			if g.Served && !verdict.UpToDate(v, current, name) {
				return v
			}
		}
	}
	return nil
}

func becameHealthy(r *state.Rollout) bool {
	if r == nil {
		return false
	}

	healthy := 0 // a deployment of no allocations proves nothing
	for _, g := range r.Groups {
		healthy += g.Best
	}
	return healthy > 0 && (r.Status == state.RolloutSuccessful || r.Proven)
}

func withoutCounts(j *state.Job) *state.Job {
	out := jobchange.WithoutConfinement(j)
	out.RegionalCopy = nil // changes with the counts of other regions
	for i := range out.TaskGroups {
		out.TaskGroups[i].Count = 0
	}
	return out
}
