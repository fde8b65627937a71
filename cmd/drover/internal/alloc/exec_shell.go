package alloc

import (
	"context"
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// Exit codes of a command in a task that was not started.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
)

// findShell returns the first shell that starts in a task. It tries them without input, which the user's shell is
// still to read.
func findShell(ctx context.Context, c *api.Client, req api.ExecRequest) ([]string, error) {
	shells := []string{"bash", "sh", "ash", "/bin/sh", "/busybox/sh"}
	req.TTY = false
	for _, shell := range shells {
		req.Command = []string{shell, "-c", "exit"}
		code, err := c.Exec(ctx, req, api.ExecIO{Stdout: io.Discard, Stderr: io.Discard})
		if err == nil || code != exitNotFound && code != exitNotExecutable {
			return []string{shell}, err
		}
	}
	id := humanize.ShortID(req.AllocID, false)
	return nil,
		cli.ExitError{Err: fmt.Errorf("the task has no shell: tried %s\n  Name a program that it has: `drover exec %s "+
			"<command>`, or list the allocation's files: `drover fs ls %s`", humanize.Join(shells), id, id),
			Code: exitNotFound}
}
