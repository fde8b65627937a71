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

// resumeWindow is how many bytes before the end of a log a reader resumes. It skips what it has printed, and starts
// from the beginning if that window leaves a gap.
const resumeWindow = 1 << 20

// errLogGap ends a stream that begins after the last byte that was printed.
var errLogGap = errors.New("the stream begins too late")

// logFollower copies one log stream across lost connections, without repeating or dropping a byte.
type logFollower struct {
	req     api.LogsRequest
	to      io.Writer
	opened  bool  // a stream was open at some time
	printed int64 // offset after the last byte that was written; 0 before the first
	failed  error // of writing
	trouble time.Time
}

// run copies until the task ends, or the cluster has been unreachable for retryFor.
func (f *logFollower) run(ctx context.Context, c *api.Client, who string) error {
	began, ago := time.Now(), f.req.Ago
	for {
		err := c.LogFrames(ctx, f.req, f.write)
		switch {
		case err == nil || ctx.Err() != nil:
			return nil
		case errors.Is(err, errLogGap):
			f.req.Origin, f.req.Offset = api.LogFromStart, 0
			continue
		case f.failed != nil, !f.opened, !cli.IsTemporary(err):
			return err
		case f.trouble.IsZero():
			f.trouble = time.Now()
		case time.Since(f.trouble) > cli.RetryTimeout:
			return fmt.Errorf("lost the connection to the logs of %s: %w", who, err)
		}
		if pause.For(ctx, cli.RetryInterval) != nil {
			return nil
		}
		f.req.Tail = 0
		f.req.Origin = api.LogFromStart
		f.req.Offset = 0
		if f.printed > 0 {
			f.req.Origin = api.LogFromEnd
			f.req.Offset = resumeWindow
			f.req.Ago = 0
			f.req.Since = time.Time{}
		} else if ago > 0 {
			f.req.Ago = ago + time.Since(began)
		}
	}
}

func (f *logFollower) write(frame api.StreamFrame) error {
	f.opened, f.trouble = true, time.Time{}
	start := frame.Offset - int64(len(frame.Data))
	if frame.Offset <= f.printed {
		return nil
	}
	if f.printed > 0 && start > f.printed && f.req.Origin == api.LogFromEnd {
		return errLogGap
	}
	_, f.failed = f.to.Write(frame.Data[max(0, f.printed-start):])
	f.printed = frame.Offset
	return f.failed
}
