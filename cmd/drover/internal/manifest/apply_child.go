package manifest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/gitapply"
	"github.com/drover-io/drover/internal/task/jobcheck"
	"github.com/drover-io/drover/jobspecs/compose"
)

// conflictAttempts is how often a run from Git starts over. A conflict that remains is not a concurrent change.
const conflictAttempts = 3

// ApplyFromGit applies the working directory for a stack that follows Git. It does not wait for the deployment.
func ApplyFromGit(ctx context.Context, a *cli.App, req gitapply.Request) (res gitapply.Result) {
	a.Namespace, a.CheckJob = req.Namespace, jobcheck.Check

	var err error
	for range conflictAttempts {
		if res, err = applyCheckout(ctx, a, req); !errors.Is(err, api.ErrConflict) {
			break
		}
	}
	if err != nil {
		res.Outcome, res.Error = outcomeOf(err), err.Error()
	}
	return res
}

// applyCheckout runs `apply` once.
func applyCheckout(ctx context.Context, a *cli.App, req gitapply.Request) (res gitapply.Result, err error) {
	run := &GitRun{Env: req.Env, AgeIdentity: req.AgeIdentity}
	cmd := NewGitApplyCommand(a, run)
	cmd.SetContext(ctx)

	// The timeout is for the node of a new volume. Other stacks wait meanwhile.
	fixed := []string{"--stack", req.Stack, "--yes", "--no-build", "--timeout=1m"}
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

// outcomeOf tells the failures of the cluster from those of the files.
func outcomeOf(err error) gitapply.Outcome {
	e, fromAPI := errors.AsType[*api.Error](err)
	clusterFailed := fromAPI && (e.Status() >= http.StatusInternalServerError || e.Code == api.CodeBusy)
	awaitsUpgrade := fromAPI && e.RequiredLevel > 0
	if clusterFailed || awaitsUpgrade || errors.Is(err, errVolumeNotReady) {
		return gitapply.Transient
	}
	return gitapply.Rejected
}

// checkGitRun reports in advance what would otherwise fail a run from Git after it has written something.
func (o *applyOptions) checkGitRun(a *cli.App, s *jobSet) error {
	if o.git == nil {
		return nil
	}

	if own := selectedNamespace(a); s.Namespace != own {
		return fmt.Errorf("nothing was applied because the files use namespace %q, but the stack is in namespace %q",
			s.Namespace, own)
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
	return nil
}
