package manifest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/cmd/drover/internal/job"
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
	timeout   time.Duration
	stack     string

	submissions map[*state.Job]*state.Submission // source text of each job
}

// NewApplyCommand returns the `apply` command.
func NewApplyCommand(a *cli.App) *cobra.Command {
	var o applyOptions
	cmd := &cobra.Command{
		Use:   "apply -f <path>",
		Short: "Run or update all jobs in a set of files or directories",
		Long: `Register the jobs in the given files, or in all job files (*.hcl, *.nomad, *.json)
of a directory. The change is atomic: either all jobs are registered or none are.

With --prune, jobs that have no file are stopped in the same step, after the
command shows the full plan and prompts for confirmation. Pruning affects jobs
that belong to no stack, in the namespaces of the files and in --namespace.

With --stack, the jobs form a named set. --prune then stops only jobs of that
stack, and "drover stack revert" reverts all its jobs together.

Exit codes:
  0  all jobs were registered
  1  an error occurred, or with --wait, an allocation failed to run
  2  with --wait, an allocation cannot be placed`,
		Example: `  drover apply -f jobs/
  drover apply -f jobs/ --prune --dry-run
  drover apply -f web.hcl -f db.hcl --wait
  drover apply -f shop/ --stack shop --prune`,
		Args: cli.RangeArgs(0, 100),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.paths = append(o.paths, args...)
			if len(o.paths) == 0 {
				return fmt.Errorf("missing -f <path>\n  See `%s --help`", cmd.CommandPath())
			}
			return o.apply(cmd.Context(), a)
		},
	}
	o.file.AddFlags(cmd)
	o.pin.AddFlags(cmd)
	fs := cmd.Flags()
	fs.StringArrayVarP(&o.paths, "filename", "f", nil,
		"`file` or directory to apply, or - for standard input (repeatable)")
	fs.BoolVarP(&o.recursive, "recursive", "R", false, "include subdirectories")
	fs.BoolVar(&o.prune, "prune", false, "stop jobs that have no file")
	fs.StringVar(&o.stack, "stack", "", "apply the jobs as this `stack`, a named set of jobs")
	fs.BoolVar(&o.dryRun, "dry-run", false, "show the plan without applying it")
	fs.BoolVar(&o.wait, "wait", false, "wait until the allocations of each job are running")
	fs.BoolVarP(&o.yes, "yes", "y", false, "do not prompt before stopping jobs")
	fs.DurationVar(&o.timeout, "timeout", 5*time.Minute, "maximum time to wait for each job with --wait")
	return cmd
}

func (o *applyOptions) apply(ctx context.Context, a *cli.App) error {
	jobs, err := o.parseJobs(a)
	if err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	s, err := o.buildSet(ctx, a, c, jobs)
	if err != nil {
		return err
	}
	if o.dryRun || len(s.Stops) > 0 && !o.yes {
		if err := s.printPlan(ctx, a, c); err != nil || o.dryRun {
			return err
		}
		if err := a.Confirm(fmt.Sprintf("Stop %s?", humanize.Plural(len(s.Stops), "job"))); err != nil {
			return fmt.Errorf("%w; nothing was applied", err)
		}
	}
	return o.commit(ctx, a, c, s)
}

// parseJobs parses every job file. It continues after an invalid file so that all errors are reported together.
func (o *applyOptions) parseJobs(a *cli.App) ([]*state.Job, error) {
	files, err := o.files()
	if err != nil {
		return nil, err
	}
	var jobs []*state.Job
	pathByJob := map[string]string{}
	o.submissions = map[*state.Job]*state.Submission{}
	var invalid []string
	for _, path := range files {
		job, err := o.file.Parse(a, path)
		var exitCode cli.ExitCode
		if errors.As(err, &exitCode) {
			invalid = append(invalid, path)
			continue
		}
		if err != nil {
			return nil, err
		}
		key := job.Namespace + "/" + job.ID
		if first := pathByJob[key]; first != "" {
			return nil, fmt.Errorf("job %q is defined in both %s and %s; nothing was applied", job.ID, first, path)
		}
		pathByJob[key] = path
		jobs = append(jobs, job)
		o.submissions[job] = o.file.Submission
	}
	if len(invalid) > 0 {
		return nil, fmt.Errorf("nothing was applied because these job files are invalid: %s",
			strings.Join(invalid, ", "))
	}
	return jobs, nil
}

// files returns the job files to apply, with directories expanded.
func (o *applyOptions) files() ([]string, error) {
	var out []string
	for _, path := range o.paths {
		info, err := os.Stat(path)
		if path == "-" || err == nil && !info.IsDir() {
			out = append(out, path)
			continue
		}
		if err != nil {
			return nil, err
		}
		found, err := jobFilesIn(path, o.recursive)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("%s contains no job files (*.hcl, *.nomad, *.json)", path)
		}
		out = append(out, found...)
	}
	return out, nil
}

// jobFilesIn returns the sorted paths of the job files in dir, skipping hidden files and directories.
func jobFilesIn(dir string, recursive bool) ([]string, error) {
	var out []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path != dir && strings.HasPrefix(d.Name(), "."), d.IsDir() && path != dir && !recursive:
			if d.IsDir() {
				return filepath.SkipDir
			}
			return nil
		}
		ext := filepath.Ext(path)
		if !d.IsDir() && (ext == ".hcl" || ext == ".nomad" || ext == ".json") {
			out = append(out, path)
		}
		return nil
	})
	sort.Strings(out)
	return out, err
}
