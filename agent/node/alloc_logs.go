package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/runtime"
)

var (
	_ apiserver.Owner     = (*Client)(nil)
	_ apiserver.Restarter = (*Client)(nil)
)

// Owns reports whether the allocation is on this node.
func (c *Client) Owns(allocID string) bool { return slices.Contains(c.runner.Found(), allocID) }

// Restart restarts one task of an allocation, or all of its tasks if task is empty.
func (c *Client) Restart(ctx context.Context, allocID, task string) error {
	return insideError(c.runner.RestartAlloc(ctx, allocID, task))
}

// RestartWith is like Restart but applies the options of the request.
func (c *Client) RestartWith(ctx context.Context, allocID string, req api.RestartRequest, noShutdownDelay bool) error {
	o := runtime.RestartOptions{Queue: req.Queue, NoShutdownDelay: noShutdownDelay}
	return insideError(c.runner.Restart(ctx, allocID, req.TaskName, o))
}

// Logs streams a task's output to emit in chunks.
func (c *Client) Logs(ctx context.Context, req api.LogsRequest, emit func(offset int64, p []byte) error) error {
	task, err := c.taskOf(req)
	if err != nil {
		return err
	}
	log, err := c.runner.OpenLog(req.AllocID, task, runtime.LogKind(req.Type))
	if err != nil {
		return ownerError(err)
	}
	offset, until, err := logRange(log, req)
	if err != nil {
		return ownerError(err)
	}
	if req.Follow {
		// Flush the response headers, so that the client knows the stream is open before the task writes anything.
		if err := emit(offset, nil); err != nil {
			return err
		}
	}
	return log.ReadUntil(ctx, offset, until, req.Follow && !req.Previous, emit)
}

// LogGaps describes the output that Logs cannot return. It leaves errors for Logs to report.
func (c *Client) LogGaps(req api.LogsRequest) []string {
	task, err := c.taskOf(req)
	if err != nil {
		return nil
	}
	log, err := c.runner.OpenLog(req.AllocID, task, runtime.LogKind(req.Type))
	if err != nil {
		return nil
	}
	offset, _, err := logRange(log, req)
	if err != nil {
		return nil
	}
	return gapNotes(log, req.AllocID, task, offset)
}

func gapNotes(log *runtime.LogReader, allocID, task string, offset int64) (notes []string) {
	for _, gap := range log.Gaps(offset) {
		notes = append(notes, fmt.Sprintf("task %q in allocation %.8s: %s", task, allocID, gap))
	}
	return notes
}

// logRange returns the byte range of the log that req selects.
func logRange(log *runtime.LogReader, req api.LogsRequest) (offset, until int64, err error) {
	first, end, err := log.Range()
	if err != nil {
		return 0, 0, err
	}
	until = 1 << 62
	if req.Previous {
		if first, until, err = log.Previous(); err != nil {
			return 0, 0, err
		}
		end = until
	}
	offset = first + req.Offset
	if req.Origin == api.LogFromEnd {
		offset = max(first, end-req.Offset)
	}
	if req.Tail > 0 {
		if offset, err = log.TailBefore(until, req.Tail); err != nil {
			return 0, 0, err
		}
		offset = max(offset, first)
	}
	since := req.Since
	if req.Ago > 0 {
		since = time.Now().Add(-req.Ago)
	}
	if since.IsZero() {
		return offset, until, nil
	}
	from, err := log.Since(since)
	return max(offset, from), until, err
}

// taskOf returns the task that req names, or the allocation's only task if it names none.
func (c *Client) taskOf(req api.LogsRequest) (string, error) {
	if req.Task != "" {
		return req.Task, nil
	}
	tasks, err := c.runner.Tasks(req.AllocID)
	if err != nil {
		return "", ownerError(err)
	}
	var names []string
	for name := range tasks {
		names = append(names, name)
	}
	sort.Strings(names)
	if len(names) != 1 {
		return "", api.NewError(api.CodeInvalid, "select a task with task=", "allocation %s has %d tasks: %s",
			req.AllocID, len(names), strings.Join(names, ", "))
	}
	return names[0], nil
}

func ownerError(err error) error {
	if errors.Is(err, runtime.ErrNotFound) {
		return api.NewError(api.CodeNotFound, "", "%s",
			strings.TrimSuffix(err.Error(), ": "+runtime.ErrNotFound.Error()))
	}
	if err != nil {
		return fmt.Errorf("on the allocation's node: %w", err)
	}
	return nil
}
