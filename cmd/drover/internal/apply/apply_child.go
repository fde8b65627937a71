package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/jobcheck"
	"github.com/drover-io/drover/jobspecs/sops"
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
		if e, fromAPI := errors.AsType[*api.Error](err); fromAPI {
			res.Cause = e.Cause
		} else if sops.LacksKey(err) { // such a run does not send what it cannot decrypt
			res.Cause = cause.Ciphertext
		}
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
	if s.StackModifyIndex == 0 && !slices.ContainsFunc(s.Jobs, isStored) {
		if plan, err := s.plan(ctx, c); err != nil || !hasSecret(plan.Plan, api.PlanUpdate) {
			return err
		}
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
	if len(s.Stops) > 0 || hasSecret(plan.Plan, api.PlanCreate, api.PlanUpdate, api.PlanRemove) {
		return errUnconfirmed
	}
	return nil
}

// checkGitCopies fails a run from Git that would keep an outdated copy of a mounted directory.
func (o *applyOptions) checkGitCopies() error {
	if o.git == nil || o.project == nil {
		return nil
	}

	for _, m := range o.project.Mounts {
		if m.State == compose.CopyKept && !m.Empty {
			return fmt.Errorf("nothing was applied because service %q needs a new copy of %s\n  Follow the repository "+
				"with a policy that has %s", m.Service, m.Path, api.CapVolumeWrite)
		}
	}
	return nil
}
