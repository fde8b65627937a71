package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/caller"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// perSecond is how many requests the service gets while its new version fails.
const perSecond = 200

// breakVersion updates the job to a version that crashes: clients must not notice, and the old one must be whole again.
func (s *story) breakVersion(ctx context.Context) error {
	via := s.bed.Nodes[0]
	if _, err := waitfor.True(ctx, 30*time.Second, 50*time.Millisecond, func(ctx context.Context) error {
		d, _, err := via.API.JobDeployment(ctx, "hello", api.QueryOptions{})
		if err == nil && d.Status != state.RolloutSuccessful {
			err = fmt.Errorf("the first version is %s", d.Status)
		}
		return err
	}); err != nil {
		return err
	}
	s.say("All are healthy. Clients send %d requests a second from now on, and the job is updated to a version that "+
		"crashes.", perSecond)
	clients, err := caller.Start(ctx, via.API, "hello", perSecond)
	if err != nil {
		return err
	}
	defer clients.Stop()
	if err := s.showFailure(ctx, "job", "run", "--var", "crash=2s", s.file); err != nil {
		return err
	}
	t := clients.Stop()
	switch {
	case t.Failed > 0:
		return fmt.Errorf("%d of %d requests failed, the first: %w", t.Failed, t.Asked, t.Why)
	case t.Versions["good"] != t.Asked || t.Asked == 0:
		return fmt.Errorf("%d requests, answered by these versions: %v", t.Asked, t.Versions)
	}
	if got, err := s.answers(ctx); err != nil {
		return fmt.Errorf("%d of %d allocations are back: %w", len(got), allocations, err)
	}
	s.say("The update failed, and the old version is whole again. Of %d requests none failed.", t.Asked)
	return s.show(ctx, via, "job", "history", "hello")
}

// showFailure shows a command that has to exit with 1.
func (s *story) showFailure(ctx context.Context, args ...string) error {
	err := s.show(ctx, s.bed.Nodes[0], args...)
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 1 {
		return fmt.Errorf("drover %s: want exit code 1, got %w", strings.Join(args, " "), err)
	}
	quote("[exit code 1]")
	return nil
}
