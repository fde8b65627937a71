package node

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime"
)

var _ apiserver.Inside = (*Client)(nil)

// Exec validates the command and returns a function that runs it in the task.
func (c *Client) Exec(_ context.Context, req api.ExecRequest) (apiserver.ExecFunc, error) {
	if c.cfg.Client.DisableRemoteExec {
		return nil, api.NewError(api.CodeForbidden, "remove client.disable_remote_exec from the node's configuration",
			"node %s does not allow running commands in its tasks", c.cfg.Name)
	}

	run, err := c.runner.Exec(req.AllocID, req.Task, runtime.Command{Args: req.Command, TTY: req.TTY, User: req.User})
	if err != nil {
		return nil, insideError(err)
	}
	return func(ctx context.Context, x api.ExecIO) (int, error) {
		cmd := runtime.Command{Stdout: x.Stdout, Stderr: x.Stderr}
		if x.Stdin != nil {
			cmd.Stdin = readCloser(x.Stdin)
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		done := make(chan struct{})
		defer close(done)
		if x.Resize != nil {
			select {
			case s := <-x.Resize:
				cmd.Size = runtime.TTYSize{Rows: s.Height, Columns: s.Width}
			default:
			}
			sizes := make(chan runtime.TTYSize)
			cmd.Resize = sizes
			wg.Go(func() {
				defer panics.FromContext(ctx).Recover(panics.API)
				forwardResizes(x.Resize, sizes, done)
			})
		}
		code, err := run(ctx, cmd)
		return code, insideError(err)
	}, nil
}

func readCloser(r io.Reader) io.ReadCloser {
	if rc, ok := r.(io.ReadCloser); ok {
		return rc
	}
	return io.NopCloser(r)
}

func forwardResizes(from <-chan api.TTYSize, to chan<- runtime.TTYSize, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case s, open := <-from:
			if !open {
				return
			}
			select {
			case to <- runtime.TTYSize{Rows: s.Height, Columns: s.Width}:
			case <-done:
				return
			}
		}
	}
}

// Signal sends a signal to the tasks of an allocation.
func (c *Client) Signal(ctx context.Context, allocID, task, signal string) error {
	return insideError(c.runner.SignalTask(ctx, allocID, task, signal))
}

// insideError converts a runtime error to an API error with the matching code. It strips the sentinel's text, which
// means nothing to a user.
func insideError(err error) error {
	if err == nil {
		return nil
	}
	for _, mapping := range []struct {
		sentinel error
		code     string
	}{
		{runtime.ErrNoCommand, api.CodeInvalid}, {runtime.ErrBadCommand, api.CodeInvalid},
		{runtime.ErrBadPath, api.CodeInvalid},
		{runtime.ErrForbidden, api.CodeForbidden}, {runtime.ErrBusy, api.CodeBusy},
		{runtime.ErrNotRunning, api.CodeConflict}, {runtime.ErrCannotRestart, api.CodeConflict},
		{runtime.ErrNotFound, api.CodeNotFound}, {runtime.ErrUnavailable, api.CodeUnavailable},
		{runtime.ErrNotRetryable, api.CodeInvalid},
	} {
		if errors.Is(err, mapping.sentinel) {
			return api.NewError(mapping.code, "", "%s", strings.TrimSuffix(err.Error(), ": "+mapping.sentinel.Error()))
		}
	}
	return ownerError(err)
}
