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

// applyOptions are the flags of `apply`.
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

	texts map[*state.Job]*state.Submission // of the files
}

// NewApplyCommand returns the `apply` command.
func NewApplyCommand(a *cli.App) *cobra.Command {
	var o applyOptions
	cmd := &cobra.Command{
		Use:   "apply -f <path>",
		Short: "Run all job files of a directory",
		Long: `Run all job files (*.hcl, *.nomad, *.json) of a directory, or single files: either all
jobs are registered, or none. With --prune, jobs without a file are stopped in the
same step, after showing the whole plan and asking: those in the namespaces of the
files and in --namespace that belong to no stack.

With --stack, the jobs become a named set. --prune then stops only jobs of this stack,
and "drover stack revert" brings all of them back to an earlier version together.

Exit codes:
  0  all jobs are registered
  1  an error, or with --wait an allocation that does not run`,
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
		"`file` or directory to apply, - for standard input (repeatable)")
	fs.BoolVarP(&o.recursive, "recursive", "R", false, "include subdirectories")
	fs.BoolVar(&o.prune, "prune", false, "stop jobs that have no file")
	fs.StringVar(&o.stack, "stack", "", "make the jobs a `stack`: a named set of jobs")
	fs.BoolVar(&o.dryRun, "dry-run", false, "show what would happen and exit")
	fs.BoolVar(&o.wait, "wait", false, "wait until the allocations of each job are running")
	fs.BoolVarP(&o.yes, "yes", "y", false, "do not ask before stopping jobs")
	fs.DurationVar(&o.timeout, "timeout", 5*time.Minute, "how long --wait waits for each job")
	return cmd
}

func (o *applyOptions) apply(ctx context.Context, a *cli.App) error {
	jobs, err := o.read(a)
	if err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	s, err := o.set(ctx, a, c, jobs)
	if err != nil {
		return err
	}
	if o.dryRun || len(s.Stops) > 0 && !o.yes {
		if err := s.show(ctx, a, c); err != nil || o.dryRun {
			return err
		}
		if err := a.Confirm(fmt.Sprintf("Stop %s?", humanize.Plural(len(s.Stops), "job"))); err != nil {
			return fmt.Errorf("%w; nothing was applied", err)
		}
	}
	return o.commit(ctx, a, c, s)
}

// read parses every file, even after errors, to report them all at once.
func (o *applyOptions) read(a *cli.App) ([]*state.Job, error) {
	files, err := o.files()
	if err != nil {
		return nil, err
	}
	var jobs []*state.Job
	from := map[string]string{}
	o.texts = map[*state.Job]*state.Submission{}
	var wrong []string
	for _, path := range files {
		job, err := o.file.Parse(a, path)
		var said cli.ExitCode
		if errors.As(err, &said) {
			wrong = append(wrong, path)
			continue
		}
		if err != nil {
			return nil, err
		}
		key := job.Namespace + "/" + job.ID
		if first := from[key]; first != "" {
			return nil, fmt.Errorf("job %q is defined in both %s and %s; nothing was applied", job.ID, first, path)
		}
		from[key] = path
		jobs, o.texts[job] = append(jobs, job), o.file.Submission
	}
	if len(wrong) > 0 {
		return nil, fmt.Errorf("invalid job files, nothing was applied: %s", strings.Join(wrong, ", "))
	}
	return jobs, nil
}

// files are the job files that the paths stand for.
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

// jobFilesIn are the job files of a directory, except hidden ones.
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
