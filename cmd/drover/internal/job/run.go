package job

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// exitUnplaced is the exit code of `job run` if an allocation cannot be placed.
const exitUnplaced = cli.ExitCode(2)

// runOptions holds the flags of `job run`.
type runOptions struct {
	file       FileOptions
	pin        PinOptions
	out        cli.Output
	checkIndex cli.OptionalUint
	monitor    MonitorOptions

	preserve  preserveOptions
	printOnly bool // --output
	force     bool
}

// NewRunCommand returns the `job run` command.
func NewRunCommand(a *cli.App) *cobra.Command {
	var o runOptions
	cmd := &cobra.Command{
		Use:   "run <file>",
		Short: "Run or update a job",
		Long: `Register a new job from a job file, or update an existing job, and monitor its
allocations. For a service job, the command waits until the allocations are
running and their health checks pass, or until they are healthy if they replace
an older version. For a batch job, it waits until the allocations complete.
Interrupting the command does not stop the job.

An unchanged job that has already finished is not run again: the command prints
when the job finished and returns the exit code of that run. Use --force to run
it again. If the job's last deployment failed, the deployment is retried.

With --fail-fast, a permanent error, a crash loop, an allocation that cannot be
placed, or a task that listens on the wrong port fails the deployment. The
command waits for the rollback if auto_revert is set, and exits with code 1.

A job with a multiregion block is planned in all of its regions, and then deployed
in one after another, each time until it is healthy. Running the command again
resumes the rollout. With --region, the job is deployed only there.

Exit codes:
  0  all allocations are running (or complete, for a batch job), the deployment
     was successful, the canaries are waiting for promotion, or --detach was set
  1  an error occurred, an allocation or the deployment failed (even if the job
     was rolled back), health checks did not pass within healthy_deadline, or
     the timeout expired
  2  an allocation cannot be placed; the reasons are printed`,
		Example: `  drover job run hello.nomad.hcl
  drover job run --var count=3 hello.nomad.hcl
  drover job run --detach - < hello.nomad.hcl`,
		SuggestFor: []string{"start", "apply", "create", "submit", "up"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runJob(cmd.Context(), a, &o, args[0])
		},
	}
	o.file.AddFlags(cmd)
	o.file.addJSONFlag(cmd, &o.out)
	o.pin.AddFlags(cmd)
	o.preserve.addFlags(cmd)
	o.out.AddJSONFlags(cmd)
	cmd.Flags().Lookup("json").Usage = "register the job, print the response as JSON and exit"
	cmd.Flags().Lookup("template").Usage += "; implies the behavior of --json"
	cmd.Flags().Var(&o.checkIndex, "check-index",
		"run only if the job has this modify `index`; 0 means the job must not exist")
	cmd.Flags().BoolVar(&o.printOnly, "output", false, "print the job as JSON without running it")
	cmd.Flags().BoolVar(&o.force, "force", false, "run the job again even if it has already finished")
	cli.AddIgnoredFlags(cmd.Flags(), "eval-priority", "policy-override", "ui", "consul-token", "consul-namespace",
		"vault-token", "vault-namespace")
	o.monitor.AddFlags(cmd)
	cli.AcceptAllRegions(cmd)
	return cmd
}

func runJob(ctx context.Context, a *cli.App, o *runOptions, path string) error {
	job, err := o.file.Parse(a, path)
	if err != nil {
		return err
	}
	if !spansRegions(a, job) {
		if job, err = RequestedCopy(a, job); err != nil {
			return err
		}
	}
	if o.printOnly {
		return cli.WriteJSON(a.Out, map[string]any{"Job": job})
	}
	if job.Multiregion != nil {
		return o.rollOut(ctx, a, job)
	}

	c, err := connectForJob(ctx, a, job)
	if err != nil {
		return err
	}
	if err := o.preserve.apply(ctx, c, job); err != nil {
		return err
	}
	started := time.Now()
	req := &api.JobRegisterRequest{
		Job: job, EnforceIndex: o.checkIndex.Value != nil, JobModifyIndex: o.checkIndex.Or(0),
		PreserveCounts: o.preserve.counts, Allow: o.preserve.allow,
		Submission: o.file.Submission, Release: o.file.Release(),
	}
	resp, err := o.register(ctx, a, c, req)
	if err != nil {
		return err
	}
	for _, w := range o.file.UnreportedWarnings(resp.Warnings) {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	if o.out.MachineReadable() {
		return o.out.Print(a.Out, resp, nil)
	}
	resp.Pins = append(resp.Pins, o.pin.Unresolved(job)...)
	WriteRegistration(a.Out, resp)
	return o.monitor.Monitor(ctx, a, c, resp, started)
}

// register registers a job. With --force, it also reruns the job if it has already finished.
func (o *runOptions) register(
	ctx context.Context, a *cli.App, c *api.Client, req *api.JobRegisterRequest,
) (*api.JobRegisterResponse, error) {
	resp, err := o.pin.register(ctx, a, c, req, o.monitor.Write(req.Job.Namespace))
	if err != nil {
		return nil, err
	}
	return o.rerunIfForced(ctx, c, resp)
}

func (o *runOptions) rerunIfForced(
	ctx context.Context, c *api.Client, resp *api.JobRegisterResponse,
) (*api.JobRegisterResponse, error) {
	if resp.FinishedAt == 0 || !o.force {
		return resp, nil
	}
	rerun, err := c.RunJobAgain(ctx, resp.ID, api.WriteOptions{Namespace: resp.Namespace})
	if err != nil {
		return nil, err
	}
	rerun.Changed = resp.Changed
	rerun.Warnings = resp.Warnings
	rerun.Pins = resp.Pins
	return rerun, nil
}

// WriteRegistration prints the result of registering a job.
func WriteRegistration(w io.Writer, resp *api.JobRegisterResponse) {
	writePins(w, resp.Pins)

	// A job in a stack is reverted by the stack's number.
	version := fmt.Sprintf("version %d", resp.Version)
	if IsRenumbered(resp) {
		version = fmt.Sprintf("version %d of stack %q", resp.StackVersion, resp.Stack)
	}

	switch {
	case !resp.Changed && UncheckedImages(resp.Pins) != "":
		fmt.Fprintf(w, "Job %q is unchanged at %s, but %s.\n", resp.ID, version, UncheckedImages(resp.Pins))
	case !resp.Changed:
		fmt.Fprintf(w, "Job %q is unchanged at %s.\n", resp.ID, version)
	case resp.Version == 0 && resp.StackVersion == 0:
		fmt.Fprintf(w, "Registered job %q.\n", resp.ID)
	case resp.Version == 0:
		fmt.Fprintf(w, "Registered job %q in %s.\n", resp.ID, version)
	case resp.Reason != "":
		fmt.Fprintf(w, "Updated job %q to %s: %s.\n", resp.ID, version, resp.Reason)
	default:
		fmt.Fprintf(w, "Updated job %q to %s.\n", resp.ID, version)
	}
}

// IsRenumbered reports whether a job's stack has another number for the registered version.
func IsRenumbered(resp *api.JobRegisterResponse) bool {
	return resp.Stack != "" && resp.StackVersion != resp.Version
}
