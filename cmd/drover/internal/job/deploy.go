package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/builder"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/state"
)

// NewDeployCommand returns the `deploy` command.
func NewDeployCommand(a *cli.App) *cobra.Command {
	var o deployOptions
	cmd := &cobra.Command{
		Use:   "deploy [image | directory] [-- command...]",
		Short: "Run or update a container without a job file",
		Long: `Run an image as a service with a health check, a private port and automatic
rollback, and wait until it works. During an update, the old version serves
until the new one is healthy. With a volume, the old version stops first.

A directory, which starts with . or /, is built for the nodes' architectures
with docker, podman or buildah; DROVER_BUILDER chooses one. The image is
imported, or pushed if --image names a registry. A command after -- replaces
the image's CMD. A command of one word needs the image or directory before it.

If the job exists, only the given settings change. Giving the image again
deploys what its tag refers to now. After an automatic rollback, the failed
version's --before and --snapshot are kept, and its other settings are listed.

A public host name gets a certificate from the cluster's ACME CA, by default
Let's Encrypt, whose terms of service Drover accepts on your behalf.

The exit code is 0 if the job runs or --detach was set, and 1 otherwise.`,
		Example: `  drover deploy shop:1 --name shop --port 8080 --host shop.example.com
  drover deploy shop:2 --name shop
  drover deploy . --name shop --env-file .env --before bin/migrate --snapshot db-data
  drover deploy shop:2 --name worker -- bin/worker --queue mail
  drover deploy --name shop --count 3 --env MODE=live --secret API_KEY
  drover deploy --name shop --print > shop.nomad.hcl`,
		Args: func(cmd *cobra.Command, args []string) error {
			args, _ = splitCommand(cmd.Flags(), args)
			return cli.RangeArgs(0, 1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.complete(cmd.Flags(), args); err != nil {
				return err
			}
			return o.run(cmd.Context(), a)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	o.addFlags(cmd)
	return cmd
}

func (o *deployOptions) run(ctx context.Context, a *cli.App) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	o.Namespace = cmp.Or(a.CurrentNamespace(), api.DefaultNamespace)
	if o.Namespace == api.AllNamespaces {
		return errors.New("a job must be in a single namespace; '*' is only valid for listing")
	}

	index, err := o.readJob(ctx, c)
	o.Level = state.MaxLevel // for --print without a cluster
	if err == nil {
		o.Level, err = clusterLevel(ctx, c)
	}
	if err == nil && o.Settings.Volume != "" {
		// Deploying needs no permission to read volumes. The cluster refuses a snapshot that it cannot take.
		v, _, _ := c.Volume(ctx, o.VolumeName(), api.QueryOptions{Namespace: o.Namespace})
		o.Unpooled = v != nil && v.Type != api.VolumeTypePool
	}

	var failure *api.Error
	unreachable := errors.As(err, &failure) && failure.Code == api.CodeUnreachable
	if unreachable && o.print && o.Job == nil && o.Settings.Image != "" {
		fmt.Fprintf(a.Err, "Warning: no cluster is reachable, so this is the file of a new job. If job %q exists, "+
			"the file lacks its settings.\n", o.Name)
	} else if err != nil {
		return err
	}

	result, err := o.generate(ctx, a, c)
	if err != nil {
		return err
	}
	for _, w := range result.Warnings {
		fmt.Fprintln(a.Err, "Warning:", w)
	}

	switch {
	case !o.print:
		return o.register(ctx, a, c, result, index)
	case result.Submission == nil:
		return cli.WriteJSON(a.Out, map[string]any{"Job": result.Job})
	}
	return writeSource(a, result.Submission)
}

// generate returns the job to register. It checks a draft first, so that a mistake costs no build and stores nothing.
func (o *deployOptions) generate(ctx context.Context, a *cli.App, c *api.Client) (*deploy.JobGenerateResponse, error) {
	if o.imageAfterDash && o.Job != nil && !strings.Contains(o.Settings.Image, ":") {
		fmt.Fprintf(a.Err, "Warning: %s is taken as the image. If it is a command, give the image before --.\n",
			o.Settings.Image)
	}
	if err := o.readEnvFiles(a); err != nil {
		return nil, err
	}

	parse := jobspecs.SubmissionParser(a.CheckJob)
	draft, err := jobfile.Generate(o.JobGenerateRequest, parse)
	if err != nil {
		return nil, err
	}
	if err := o.checkEnvValues(a, draft); err != nil {
		return nil, err
	}

	if o.print {
		if o.build != nil || len(o.envFiles) > 0 {
			draft.Warnings = append(draft.Warnings, "--print builds and stores nothing, so this file cannot run; "+
				"deploy first, and then use --print with only --name")
		}
		return draft, nil
	}

	if err := o.checkProject(ctx, a, draft); err != nil {
		return nil, err
	}
	if err := checkMiddlewares(ctx, c, draft); err != nil {
		return nil, fmt.Errorf("nothing was deployed: %w", err)
	}
	o.warnOfSharedService(ctx, a, c, draft)
	if err := o.buildAndStore(ctx, a, c, draft); err != nil {
		return nil, fmt.Errorf("nothing was deployed: %w", err)
	}
	return jobfile.Generate(o.JobGenerateRequest, parse)
}

// checkMiddlewares refuses a missing or invalid middleware. It would close the site, and no health check would notice.
func checkMiddlewares(ctx context.Context, c *api.Client, draft *deploy.JobGenerateResponse) error {
	hasMiddlewares := func(s state.Service) bool { return s.Ingress != nil && len(s.Ingress.Middlewares) > 0 }
	if !slices.ContainsFunc(draft.Job.Group(draft.Group).AllServices(), hasMiddlewares) {
		return nil
	}

	resp, err := c.CheckApply(ctx, &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: draft.Job}}})
	if err != nil {
		return err
	}
	for _, p := range resp.Prerequisites {
		if p.Kind == state.PrerequisiteMiddleware {
			return fmt.Errorf("a middleware cannot be used\n  %s", strings.TrimSpace(p.Summary+" "+p.Command))
		}
	}
	return nil
}

// warnOfSharedService warns if the job adds a service that another job provides.
func (o *deployOptions) warnOfSharedService(
	ctx context.Context, a *cli.App, c *api.Client, draft *deploy.JobGenerateResponse,
) {
	services := len(draft.Job.Group(draft.Group).Services)
	if services == 0 || o.Job != nil && len(o.Job.Group(draft.Group).Services) == services {
		return
	}

	undo := "job stop --purge"
	if o.Job != nil {
		undo = "job revert"
	}

	// Deploying needs no permission to list services.
	lists, _, _ := c.Services(ctx, api.QueryOptions{Namespace: o.Namespace, Prefix: o.Name})
	for _, list := range lists {
		for _, s := range list.Services {
			others := slices.DeleteFunc(s.Jobs, func(id string) bool { return id == o.Name })
			if s.ServiceName == o.Name && len(others) > 0 {
				fmt.Fprintf(a.Err, "Warning: job %q already has a service named %q, so the two jobs share its "+
					"connections. To keep them apart, run `%s` and choose another --name.\n", others[0], o.Name,
					wording.Command(undo, o.Namespace, o.Name))
			}
		}
	}
}

// clusterLevel returns the cluster's feature level.
func clusterLevel(ctx context.Context, c *api.Client) (int, error) {
	info, err := c.AccessInfo(ctx)
	if err != nil {
		return 0, err
	}
	return info.Level, nil
}

// readJob adds the existing job and its source to the request, and returns the index for check-and-set.
func (o *deployOptions) readJob(ctx context.Context, c *api.Client) (index uint64, err error) {
	q := api.QueryOptions{Namespace: o.Namespace}
	view, _, err := c.Job(ctx, o.Name, q)
	switch {
	case cli.IsNotFound(err):
		return 0, nil
	case err != nil:
		return 0, err
	case view.Purge:
		return view.JobModifyIndex, nil
	case view.Type != state.JobTypeService && view.Type != state.JobTypeSystem:
		return 0, fmt.Errorf("job %q is a %s job, not a service\n  Choose another --name, or use `drover job run`",
			view.ID, view.Type)
	}

	history, _, err := c.JobVersions(ctx, o.Name, q)
	if err != nil {
		return 0, err
	}
	if o.stored, err = ReadRelease(ctx, c, view); err != nil {
		return 0, err
	}
	o.Job, o.Versions = view.Job, history.Versions
	o.Submission, err = sourceOf(ctx, c, view, history.Versions)
	return view.JobModifyIndex, err
}

// sourceOf returns the stored file of a job, or nil. A stored rollback may lack the file, which is then taken from an
// earlier version that differs only in its counts.
func sourceOf(ctx context.Context, c *api.Client, view *api.JobView, history []*state.Job) (*state.Submission, error) {
	q := api.QueryOptions{Namespace: view.Namespace}
	versions := []*state.Job{view.Job}
	if !view.HasSubmission {
		versions = slices.DeleteFunc(slices.Clone(history), func(v *state.Job) bool {
			scaled := *v
			scaled.TaskGroups = slices.Clone(v.TaskGroups)
			(&preserveOptions{counts: true}).copyFrom(view.Job, &scaled)
			return !scaled.SpecEqual(view.Job)
		})
	}

	for _, v := range versions {
		text, _, err := c.JobSubmission(ctx, view.ID, v.Version, q)
		if err == nil {
			return &text.Submission, nil
		}
		if !cli.IsNotFound(err) {
			return nil, err
		}
	}
	return nil, nil
}

// register submits the job unless it has changed since index, and monitors it.
func (o *deployOptions) register(
	ctx context.Context, a *cli.App, c *api.Client, result *deploy.JobGenerateResponse, index uint64,
) (err error) {
	started := time.Now()
	var pins []api.ImagePin
	if o.Settings.Image != "" {
		req := &api.JobPinRequest{Jobs: []*state.Job{result.Job}, Group: result.Group, Task: result.Task}
		all, err := o.pin.Pin(ctx, a, c, req)
		if err != nil {
			return err
		}
		pins = append(all[0], o.pin.Unresolved(result.ChangedTask())...)
	}

	release := state.Release{Builds: o.buildRecords()} // an existing job keeps its origin
	if o.Job == nil {
		release.Origin = state.FromDeploy
	}

	resp, err := c.RegisterJob(ctx, &api.JobRegisterRequest{
		Job: result.Job, Submission: result.Submission, Pin: api.PinOff, EnforceIndex: true, JobModifyIndex: index,
		Release: &release, Allow: api.Allow{Removals: o.removes},
	}, api.WriteOptions{})
	if errors.Is(err, api.ErrConflict) {
		if now, readErr := o.readJob(ctx, c); readErr == nil && now != index {
			return fmt.Errorf("job %q was changed in the meantime, so nothing was deployed\n  Run the command again",
				o.Name)
		}
	}
	if err != nil {
		return err
	}

	for _, w := range resp.Warnings {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	warnOfForeignPorts(ctx, a, c, result.Job)
	resp.Pins = pins
	WriteRegistration(a.Out, resp)
	if o.build != nil && !o.build.Pushes() {
		builder.Prune(ctx, a, c, resp)
	}
	if names := o.Settings.Secrets; len(names) > 0 {
		fmt.Fprintf(a.Out, "The task reads %s from variable %s.\n", strings.Join(names, ", "),
			deploy.SecretPath(o.Name))
	}
	if s := o.Settings; o.Job == nil && s.Volume != "" && s.VolumeReplicas == nil {
		fmt.Fprintf(a.Out, "To keep a copy of the volume on another node, run: %s\n",
			wording.Command("deploy --name "+o.Name+" --volume-replicas 1", o.Namespace))
	}

	if g := result.Job.Group(result.Group); g.RollsOut() {
		o.monitor.FailFast = g.Update.FailFast
	}
	err = o.monitor.Monitor(ctx, a, c, resp, started)
	if errors.Is(err, exitUnplaced) {
		return cli.ExitCode(cli.ExitFailure)
	}
	return err
}
