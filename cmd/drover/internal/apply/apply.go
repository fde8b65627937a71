package apply

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/kubernetes"
	"github.com/drover-io/drover/state"
)

// applyOptions holds the flags of `apply`.
type applyOptions struct {
	file      job.FileOptions
	pin       job.PinOptions
	paths     []string
	recursive bool
	prune     bool
	dryRun    bool
	wait      bool
	yes       bool
	mayMove   bool
	mayClose  bool
	allow     api.Allow
	timeout   time.Duration
	stack     string
	flags     *pflag.FlagSet
	git       *GitRun // nil unless the leader runs the command
	skipped   skippedFiles

	skip          []string
	updateSecrets bool
	keepSecrets   bool
	converted     *kubernetes.Result // nil if the input has no manifests

	compose    composeOptions
	build      buildOptions
	docker     dockerOptions
	checkout   checkout        // set by recordCheckout
	project    *compose.Result // nil if the input has no Compose files
	projectJob *state.Job
	orphans    []string // services of the stored job that the project lacks

	storedProject *state.Job    // nil if the project is new
	storedRelease state.Release // its record
	filled        []string      // its volumes that need no fill
	stackIndex    uint64        // of the stack that it is in, or would create
	pull          bool
	keepFiles     []string
	projectInput  compose.Input
	noLocal       bool
	namesFiles    bool // the Compose files are not the defaults of a directory
	keptFiles     bool // they are those of the last apply
}

// converts reports whether the input has manifests or a Compose project.
func (o *applyOptions) converts() bool { return o.converted != nil || o.project != nil }

const applyHelp = `Register the jobs in the given files, or in all job files (*.hcl, *.nomad, *.json)
of a directory. The change is atomic: either all jobs are registered or none are.
Files in a directory that define no job, such as variable files, are skipped.

Kubernetes manifests (*.yaml, *.yml, *.json) run as the jobs that "drover convert"
writes for them. In a directory, they are read only if it has no job files. Each
Secret is stored as the variable secrets/NAME. Later applies add new items. To
change or remove stored ones, add --update-secrets; for a chart that generates
passwords, add --keep-secrets. Removing any other object from a job, such as an
Ingress, requires --prune.

A Compose project runs as one job, in a stack of the same name. Later files
override earlier ones. In a directory without job files or manifests, compose.yml
and compose.override.yml are read. Secrets, private keys, the values of env_file
and passwords are stored as variables. The cluster keeps them, and the project's
flags, for an apply that lacks them. An env file outside Git changes them only
from a checkout that has applied its current values, or with --update-secrets.
Removing a service, a volume, a secret or an address requires --prune.
Services with "build" are built and then imported or pushed, as by "drover deploy".
Other services keep their image until its name changes or you add --pull.
A writable directory is copied into its volume once, and later edits are refused.

With --from-docker, the project moves from the local Docker, or that in DOCKER_HOST,
with the images that its containers run, its data and its ports. The command shows
the plan and prompts. If anything fails, Docker runs the project again, as it does
after --back-to-docker. Without the flag, a first apply keeps the images that Docker
has pulled, and needs --start-empty to start without data that Docker has.

Env files, Compose secrets and Kubernetes Secrets may be encrypted with SOPS and
age. Keys are read from SOPS_AGE_KEY, SOPS_AGE_KEY_FILE and sops/age/keys.txt.

With --dry-run, the command checks every file, shows the plan, and ends with a
checklist of what the jobs need and the cluster lacks: variables, volumes,
datacenters, node attributes, node settings, entry points and middlewares.

With --stack, the jobs form a named set, which "drover stack revert" reverts
together. With --prune, the jobs of that stack that have no file are stopped in
the same step, after the command shows the full plan and prompts for
confirmation. Without --stack, a --prune that would stop a job is refused.

Exit codes:
  0  all jobs were registered, or with --dry-run, would be
  1  an error occurred, or with --wait, an allocation failed to run
  2  with --wait, an allocation cannot be placed`

// NewCommand returns the `apply` command.
func NewCommand(a *cli.App) *cobra.Command { return newApplyCommand(a, nil) }

func newApplyCommand(a *cli.App, git *GitRun) *cobra.Command {
	o := applyOptions{git: git}
	cmd := &cobra.Command{
		Use:   "apply -f <path>",
		Short: "Run or update all jobs in a set of files or directories",
		Long:  applyHelp,
		Example: `  drover apply -f jobs/
  drover apply -f jobs/ --recursive --dry-run
  drover apply -f web.hcl -f db.hcl --wait
  drover apply -f shop/ --stack shop --prune
  drover apply -f compose.yml -f compose.prod.yml --profile mail
  drover apply -f . --from-docker
  helm template shop ./chart | drover apply -f - --stack shop`,
		Args: cli.RangeArgs(0, 100),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.paths = append(o.paths, args...)
			if err := o.checkDockerFlags(); err != nil {
				return err
			}
			if o.docker.back != "" {
				return o.goBack(cmd.Context(), a)
			}
			if len(o.paths) == 0 {
				return fmt.Errorf("missing -f <path>\n  See `%s --help`", cmd.CommandPath())
			}
			if o.pull && o.pin.Mode() == api.PinKeep {
				return errors.New("--pull and --pin=keep contradict each other; omit one of them")
			}
			if o.updateSecrets && o.keepSecrets {
				return errors.New("--update-secrets and --keep-secrets contradict each other; omit one of them")
			}
			o.allow = api.Allow{
				Removals: o.prune, Moves: o.mayMove, Secrets: o.updateSecrets, KeptSecrets: o.keepSecrets,
				ClosedNetworks: o.mayClose, BesideDocker: o.docker.startEmpty,
			}
			if o.git != nil {
				return o.applyFromGit(cmd.Context(), a)
			}
			return o.apply(cmd.Context(), a)
		},
	}
	o.addFlags(cmd)
	return cmd
}

func (o *applyOptions) addFlags(cmd *cobra.Command) {
	o.file.AddFlags(cmd)
	o.pin.AddFlags(cmd)
	fs := cmd.Flags()
	o.flags = fs
	fs.StringArrayVarP(&o.paths, "filename", "f", nil,
		"`file` or directory to apply, or - for standard input (repeatable)")
	fs.BoolVarP(&o.recursive, "recursive", "R", false, "include subdirectories")
	fs.BoolVar(&o.prune, "prune", false, "remove the jobs, services, secrets and routes that the files lack")
	fs.StringVar(&o.stack, "stack", "", "apply the jobs as this `stack`, a named set of jobs")
	fs.BoolVar(&o.dryRun, "dry-run", false, "show the plan and what the jobs need, without applying them")
	fs.BoolVar(&o.wait, "wait", false, "wait until the allocations of each job are running")
	fs.BoolVarP(&o.yes, "yes", "y", false, "do not prompt before stopping jobs or moving a project")
	fs.BoolVar(&o.mayMove, "allow-moves", false, "let Compose services leave their address and image volumes behind")
	fs.BoolVar(&o.mayClose, "close-networks", false, "enforce the networks of a project from an earlier release")
	fs.DurationVar(&o.timeout, "timeout", 5*time.Minute, "maximum time to wait for each job with --wait")
	fs.BoolVar(&o.updateSecrets, "update-secrets", false, "replace stored secrets with those of your files")
	fs.BoolVar(&o.noLocal, "no-local", false, "ignore the env, secret and override files that Git does not track")
	fs.BoolVar(&o.keepSecrets, "keep-secrets", false, "keep stored values that differ from the manifests' Secrets")
	fs.StringArrayVar(&o.keepFiles, "keep-files", nil,
		"keep the volume of a mounted `path` although its files have changed (repeatable)")
	fs.BoolVar(&o.pull, "pull", false, "update Compose services to the current builds of their image tags")
	o.build.addFlags(cmd)
	o.docker.addFlags(cmd)
	addSkipFlag(cmd, &o.skip)
	o.compose.addFlags(cmd)
}

func (o *applyOptions) apply(ctx context.Context, a *cli.App) error {
	files, err := o.loadFiles(ctx, a)
	if err != nil {
		return err
	}
	o.compareProject()
	if o.docker.move {
		if isDone, err := o.moveFromDocker(ctx, a, files); isDone {
			return err
		}
	}
	return o.applyFiles(ctx, a, files)
}

func (o *applyOptions) applyFiles(ctx context.Context, a *cli.App, files *jobFiles) error {
	if len(files.valid)+len(files.invalid) == 0 {
		return o.applyOnlySecrets(ctx, a)
	}
	if err := files.err(); err != nil && !o.dryRun {
		return err
	}
	if err := o.prepareBesideDocker(ctx, a, files); err != nil {
		return err
	}
	if o.dryRun {
		return o.check(ctx, a, files)
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	s, err := o.buildSet(ctx, a, c, files.valid)
	if err != nil {
		return err
	}
	if err := o.checkSet(ctx, a, c, s); err != nil {
		return err
	}

	if s.stopped() != "" && !o.yes {
		if _, err := s.printPlan(ctx, a, c, &o.file); err != nil {
			return err
		}
		if err := a.Confirm("Stop " + s.stopped() + "?"); err != nil {
			return fmt.Errorf("%w; nothing was applied", err)
		}
	}
	if err := o.offerToClose(ctx, a, c, s); err != nil {
		return err
	}
	if err := o.commit(ctx, a, c, s); err != nil {
		o.explainFailedRelease(ctx, a, c)
		return err
	}
	o.printSchedules(a.Out)
	return errors.Join(o.checkPublished(ctx, c), o.checkKeptCopies())
}

// checkSet makes the checks that precede the first write.
func (o *applyOptions) checkSet(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	if err := o.checkGitCopies(); err != nil {
		return err
	}
	return o.checkConfirmed(ctx, a, c, s)
}
