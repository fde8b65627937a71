package alloc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
)

// resumeWindow is the distance in bytes from the end of a log at which a follower resumes. The follower skips data that
// it has already printed, and restarts from the beginning of the log if the window leaves a gap.
const resumeWindow = 1 << 20

// errLogGap is returned if a resumed stream starts after the last byte that was printed.
var errLogGap = errors.New("the resumed log stream has a gap")

// logFollower copies one log stream across lost connections, without repeating or dropping a byte.
type logFollower struct {
	req          api.LogsRequest
	to           io.Writer
	warn         func(note string)
	fromCopy     bool  // the first stream was a server's copy
	resumed      bool  // the first stream has failed
	opened       bool  // a stream has been opened at least once
	printed      int64 // offset after the last byte written; 0 before the first write
	writeErr     error // error from the last write
	failingSince time.Time
}

// run copies the log until the task exits or the cluster has been unreachable for cli.RetryTimeout.
func (f *logFollower) run(ctx context.Context, c *api.Client, allocID string) error {
	start, ago := time.Now(), f.req.Ago
	for {
		failingSince := f.failingSince
		err := c.LogFrames(ctx, f.req, f.write)
		if errors.Is(err, api.ErrUnreachable) { // a copy that write has refused does not end the outage
			f.failingSince = failingSince
		}

		switch {
		case err == nil || ctx.Err() != nil:
			return nil
		case errors.Is(err, errLogGap):
			f.req.Origin, f.req.Offset = api.LogFromStart, 0
			continue
		case f.writeErr != nil, !f.opened, !cli.IsTemporary(err):
			return err
		case f.failingSince.IsZero():
			f.failingSince = time.Now()
		case time.Since(f.failingSince) > cli.RetryTimeout:
			return fmt.Errorf("lost the connection while reading the logs of %s: %w", allocID, err)
		}
		if pause.For(ctx, cli.RetryInterval) != nil {
			return nil
		}
		f.resumed = true
		f.req.Tail = 0
		f.req.Origin = api.LogFromStart
		f.req.Offset = 0
		if f.printed > 0 {
			f.req.Origin = api.LogFromEnd
			f.req.Offset = resumeWindow
			f.req.Ago = 0
			f.req.Since = time.Time{}
		} else if ago > 0 {
			f.req.Ago = ago + time.Since(start)
		}
	}
}

func (f *logFollower) write(frame api.StreamFrame) error {
	f.opened, f.failingSince = true, time.Time{}
	switch {
	case frame.Note == "":
	case frame.File != "": // a gap on the node
		f.warn(frame.Note)
	case !f.resumed:
		f.fromCopy = true
		f.warn(frame.Note)
	case !f.fromCopy: // wait for the node, because a copy may have gaps
		return api.NewError(api.CodeUnreachable, "read a server's copy without --follow", "its node does not respond")
	}

	start := frame.Offset - int64(len(frame.Data))
	if frame.Offset <= f.printed {
		return nil
	}
	if f.resumed && f.printed > 0 && start > f.printed && f.req.Origin == api.LogFromEnd {
		return errLogGap
	}
	_, f.writeErr = f.to.Write(frame.Data[max(0, f.printed-start):])
	f.printed = frame.Offset
	return f.writeErr
}
