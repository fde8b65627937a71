package alloc

import (
	"context"
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// Exit codes for a command that could not be started in a task.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
)

// findShell returns the first shell that starts in a task. It probes without standard input, so that no input meant for
// the user's shell is consumed.
func findShell(ctx context.Context, c *api.Client, req api.ExecRequest, hint string) ([]string, error) {
	shells := []string{"bash", "sh", "ash", "/bin/sh", "/busybox/sh"}
	req.TTY = false
	for _, shell := range shells {
		req.Command = []string{shell, "-c", "exit"}
		code, err := c.Exec(ctx, req, api.ExecIO{Stdout: io.Discard, Stderr: io.Discard})
		if err == nil || (code != exitNotFound && code != exitNotExecutable) {
			return []string{shell}, err
		}
	}
	return nil, cli.ExitError{
		Err: fmt.Errorf("no shell found in the task: tried %s\n  %s", cli.Join(shells), hint), Code: exitNotFound,
	}
}

func (o execOptions) noShellHint(ref, allocID string) string {
	if o.fresh {
		return fmt.Sprintf("Run a specific program with `drover exec --new %s <command>`", ref)
	}

	id := cli.ShortID(allocID, false)
	return fmt.Sprintf("Run a specific program with `drover exec %s <command>`, or list the allocation's files with "+
		"`drover fs ls %s`", id, id)
}
