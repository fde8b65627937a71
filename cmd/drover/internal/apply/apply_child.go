package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/jobcheck"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// conflictAttempts is how often a run from Git starts over after a concurrent change.
const conflictAttempts = 3

// FromGit applies the working directory for a stack that follows Git. It does not wait for the deployment.
func FromGit(ctx context.Context, a *cli.App, req gitapply.Request) (res gitapply.Result) {
	a.Namespace, a.CheckJob = req.Namespace, jobcheck.Check

	var err error
	for range conflictAttempts {
		if res, err = applyCheckout(ctx, a, req); !isConcurrentChange(err) {
			break
		}
	}
	if errors.Is(err, errUnconfirmed) {
		res.Outcome = gitapply.Planned
	} else if err != nil {
		res.Outcome, res.Error = gitapply.Rejected, err.Error()
	}
	return res
}

// applyCheckout runs `apply` once.
func applyCheckout(ctx context.Context, a *cli.App, req gitapply.Request) (res gitapply.Result, err error) {
	run := &GitRun{Env: req.Env, AgeIdentity: req.AgeIdentity, Directory: req.Directory, Unconfirmed: req.Unconfirmed}
	cmd := NewGitApplyCommand(a, run)
	cmd.SetContext(ctx)

	// The timeout is for the node of a new volume. Other stacks wait meanwhile.
	fixed := []string{"--stack", req.Stack, "--yes", "--timeout=1m"}
	if err := errors.Join(cmd.ParseFlags(slices.Concat(req.Args, fixed)), a.Prepare(cmd)); err != nil {
		return res, err
	}
	var paths []string
	if !cmd.Flags().Changed("filename") {
		paths = []string{"."}
	}

	c, err := a.Client()
	if err != nil {
		return res, err
	}
	before, err := stackVersion(ctx, c, req.Stack)
	if err != nil {
		return res, err
	}
	if err := cmd.RunE(cmd, paths); err != nil {
		return res, err
	}
	after, err := stackVersion(ctx, c, req.Stack)

	res = gitapply.Result{Outcome: gitapply.Unchanged, StackVersion: uint64(max(after, 0)), Warnings: run.Warnings}
	if after != before {
		res.Outcome = gitapply.Applied
	}
	return res, err
}

// stackVersion returns the newest version of a stack, or -1 if the stack does not exist.
func stackVersion(ctx context.Context, c *api.Client, name string) (int64, error) {
	stack, _, err := c.Stack(ctx, name, api.QueryOptions{})
	switch {
	case cli.IsNotFound(err):
		return -1, nil
	case err != nil:
		return 0, err
	}
	return int64(stack.Versions[0].Version), nil
}

func isConcurrentChange(err error) bool {
	e, fromAPI := errors.AsType[*api.Error](err)
	return fromAPI && e.Cause == cause.IndexMismatch
}

// errUnconfirmed ends a run from Git that has printed its plan.
var errUnconfirmed = errors.New("the plan is not confirmed")

// checkConfirmed prints the plan of a source's first run and returns errUnconfirmed, unless the run creates a new
// application or changes nothing.
func (o *applyOptions) checkConfirmed(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	if o.git == nil || !o.git.Unconfirmed {
		return nil
	}

	isStored := func(j api.ApplyJob) bool { return j.JobModifyIndex > 0 }
	if s.StackModifyIndex == 0 && !slices.ContainsFunc(s.Jobs, isStored) && !s.secrets.replacesValues() {
		return nil
	}

	s.secrets.print(a, true)
	if err := o.printFills(ctx, a, c); err != nil {
		return err
	}
	plan, err := s.printPlan(ctx, a, c, &o.file)
	if err != nil {
		return err
	}

	for i, view := range plan.Jobs {
		if view.JobModifyIndex == 0 || len(view.Diff) > 0 || s.starts(s.Jobs[i].Job) {
			return errUnconfirmed
		}
	}
	if len(s.Stops) > 0 || s.secrets.hasWrites() {
		return errUnconfirmed
	}
	return nil
}

// replacesValues reports whether a variable that exists would change.
func (all secretChanges) replacesValues() bool {
	return slices.ContainsFunc(all, func(s *secretChange) bool { return s.readIndex > 0 && s.needsWrite() })
}

// checkGitRun reports in advance what would fail a run from Git after it has written something, or would have an effect
// that a user has to confirm.
func (o *applyOptions) checkGitRun(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	if o.git == nil {
		return nil
	}

	if own := selectedNamespace(a); s.Namespace != own {
		return fmt.Errorf("nothing was applied because the files use namespace %q, but the stack is in namespace %q",
			s.Namespace, own)
	}
	if err := o.checkMembers(a, s); err != nil {
		return err
	}
	if o.project == nil {
		return nil
	}

	for _, m := range o.project.Mounts {
		if m.State == compose.CopyKept && !m.Empty {
			return fmt.Errorf("nothing was applied because service %q needs a new copy of %s\n  Follow the repository "+
				"with a policy that has %s", m.Service, m.Path, api.CapVolumeWrite)
		}
	}
	return o.checkProjectName(ctx, c, s)
}

// checkMembers rejects the jobs of another stack, and warns of the stack's jobs that keep running without a file.
func (o *applyOptions) checkMembers(a *cli.App, s *jobSet) error {
	var jobs []*state.Job
	for _, j := range s.Jobs {
		jobs = append(jobs, j.Job)
	}

	for _, j := range s.listed {
		hasFile := slices.ContainsFunc(jobs, func(applied *state.Job) bool { return applied.ID == j.ID })
		if hasFile && !j.Stop && j.Stack != "" && j.Stack != s.Stack {
			return fmt.Errorf("nothing was applied because job %q belongs to stack %q\n  To take it over, unfollow "+
				"stack %q, and follow the repository as stack %[2]q", j.ID, j.Stack, s.Stack)
		}
	}

	unpruned := jobSet{ApplyRequest: api.ApplyRequest{Stack: s.Stack}}
	if !s.prune {
		unpruned.addPruned(s.listed, jobs)
	}
	for _, j := range unpruned.Stops {
		o.warn(a, fmt.Sprintf("job %q has no file, but is not stopped; stop it, or follow with `-- --prune`", j.ID))
	}
	return nil
}

// checkProjectName rejects a project that would start with empty volumes while it runs under another name: in the same
// stack, or under the name that the directory gives it outside the cluster.
func (o *applyOptions) checkProjectName(ctx context.Context, c *api.Client, s *jobSet) error {
	if o.storedProject != nil && !o.storedProject.Stop {
		return nil
	}

	name := o.projectJob.ID
	hasDefaultName := name == s.Stack && o.compose.name == ""
	for _, j := range s.listed {
		isMember := j.Stack == s.Stack
		isNamesake := hasDefaultName && strings.EqualFold(j.ID, o.git.Directory)
		if j.Stop || j.ParentID != "" || j.ScheduleOf != "" || !(isMember || isNamesake) {
			continue
		}

		switch found, err := isProject(ctx, c, j.Namespace, j.ID); {
		case err != nil:
			return err
		case found && isMember:
			return fmt.Errorf("nothing was applied because project %q would start without the volumes of the "+
				"stack's project %q\n  To keep them, set `name: %[2]s` in the Compose file. To start over, first "+
				"run %s", name, j.ID, wording.InlineCommand("job stop", j.Namespace, j.ID))
		case found:
			return fmt.Errorf("nothing was applied because project %q would be a second copy of project %q, with "+
				"empty volumes\n  To take it over, unfollow stack %[1]q, and follow the repository as stack %[3]q "+
				"with `-- --project-name %[2]s`. To run both, follow with `-- --project-name %[1]s`", name, j.ID,
				cmp.Or(j.Stack, j.ID))
		}
	}
	return nil
}
