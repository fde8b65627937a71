package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// heartbeatInterval is the interval between heartbeats on a stream.
	heartbeatInterval = 10 * time.Second
	// maxExecChunk limits the output bytes in one message.
	maxExecChunk = 32 << 10
	// heartbeatTimeout is how long a client may go without sending a message.
	heartbeatTimeout = 2 * time.Minute
	// ttySizeTimeout is how long a command with a terminal waits for the client's first message, which carries the
	// terminal size.
	ttySizeTimeout = 2 * time.Second
	// finalMessageTimeout limits the time to send the last message of a session.
	finalMessageTimeout = 5 * time.Second
)

// errClientGone cancels the work of a client that has disconnected.
var errClientGone = errors.New("the client has disconnected")

// lastSeen records when the client last sent a message.
type lastSeen struct{ at atomic.Pointer[time.Time] }

func (l *lastSeen) update() { l.at.Store(new(time.Now())) }

func (l *lastSeen) since() time.Duration { return time.Since(*l.at.Load()) }

// execServer is the agent's side of one exec session.
type execServer struct {
	c            *call
	conn         *websocket.Conn
	lastSeen     lastSeen
	firstMessage chan struct{} // closed on the client's first message
	stdinBlocked atomic.Bool   // a write to the command's stdin is blocking, so no messages are being read
}

// serve runs the command until it exits, the client disconnects or ctx is done, and then sends the result.
func (x *execServer) serve(ctx context.Context, run ExecFunc, tty bool) {
	defer func() { _ = x.conn.CloseNow() }() // sendResult does the graceful close
	ctx, cancel := context.WithCancelCause(ctx)
	stdin, feed := io.Pipe()
	resize := make(chan api.TTYSize, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer func() { _ = stdin.Close() }() // never fails
	defer cancel(nil)
	wg.Go(func() {
		err := x.c.s.b.Panics.Do(panics.API, func() error { return x.readInput(ctx, feed, resize) })
		_ = feed.CloseWithError(io.EOF) // never fails
		cancel(err)
	})
	wg.Go(func() {
		if err := x.c.s.b.Panics.Do(panics.API, func() error { x.heartbeat(ctx, cancel); return nil }); err != nil {
			cancel(err)
		}
	})
	if tty {
		x.awaitSize(ctx)
	}
	code, err := run(ctx, api.ExecIO{
		Stdin: stdin, Resize: resize,
		Stdout: x.writer(ctx, func(d *api.ExecData) api.ExecOutput { return api.ExecOutput{Stdout: d} }),
		Stderr: x.writer(ctx, func(d *api.ExecData) api.ExecOutput { return api.ExecOutput{Stderr: d} }),
	})
	x.sendResult(ctx, code, err)
}

// awaitSize delays the command until the terminal size is known, because many programs query it only at startup.
func (x *execServer) awaitSize(ctx context.Context) {
	timer := time.NewTimer(ttySizeTimeout)
	defer timer.Stop()
	select {
	case <-x.firstMessage:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// readInput forwards the client's input until the client disconnects, and returns the reason for stopping.
func (x *execServer) readInput(ctx context.Context, feed *io.PipeWriter, resize chan api.TTYSize) error {
	signalFirst := sync.OnceFunc(func() { close(x.firstMessage) })
	for {
		_, data, err := x.conn.Read(ctx)
		if err != nil {
			return errClientGone
		}
		x.lastSeen.update()
		in, err := decodeExecInput(data)
		if err != nil {
			return err
		}
		if in.TTYSize != nil {
			sendLatest(resize, *in.TTYSize)
		}
		signalFirst()
		if in.Stdin == nil {
			continue
		}
		if len(in.Stdin.Data) > 0 { // even an empty write to a pipe blocks
			x.stdinBlocked.Store(true)
			_, _ = feed.Write(in.Stdin.Data) // the command may have stopped reading
			x.stdinBlocked.Store(false)
		}
		x.lastSeen.update()
		if in.Stdin.Close {
			_ = feed.Close() // never fails
		}
	}
}

// sendLatest sends v on ch, replacing a value that has not been received yet.
func sendLatest[T any](ch chan T, v T) {
	select {
	case <-ch:
	default:
	}
	select {
	case ch <- v:
	default:
	}
}

// heartbeat sends heartbeats to detect clients that have disappeared. WebSocket pings do not work here, because the
// pong is not read while the command is not reading its input.
func (x *execServer) heartbeat(ctx context.Context, cancel context.CancelCauseFunc) {
	for pause.For(ctx, heartbeatInterval) == nil {
		err := x.send(ctx, api.ExecOutput{})
		if err != nil || !x.stdinBlocked.Load() && x.lastSeen.since() > heartbeatTimeout {
			cancel(errClientGone)
			return
		}
	}
}

// send sends one message. A client that is too slow is disconnected.
func (x *execServer) send(ctx context.Context, out api.ExecOutput) error {
	data, err := json.Marshal(out)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, streamStallTimeout)
	defer cancel()
	return x.conn.Write(ctx, websocket.MessageText, data)
}

// writerFunc adapts a function to io.Writer.
type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// writer returns a writer that sends its input as messages.
func (x *execServer) writer(ctx context.Context, message func(*api.ExecData) api.ExecOutput) io.Writer {
	return writerFunc(func(p []byte) (int, error) {
		for n := 0; n < len(p); n += maxExecChunk {
			if err := x.send(ctx, message(&api.ExecData{Data: p[n:min(n+maxExecChunk, len(p))]})); err != nil {
				return n, err
			}
		}
		return len(p), nil
	})
}

// sendResult sends the command's exit code or error and closes the connection.
func (x *execServer) sendResult(ctx context.Context, code int, err error) {
	out := api.ExecOutput{Exited: true, Result: &api.ExecResult{ExitCode: code}}
	status, reason := websocket.StatusNormalClosure, ""
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if errors.Is(err, errClientGone) {
		return
	}
	if err != nil {
		e, known := asError(err)
		if !known {
			x.c.s.log.Error("failed to run command in task", "alloc", x.c.id(), "error", err)
		}
		out.Error = e
		status = websocket.StatusInternalError
		reason = closeReason(e.Message)
		out.Exited = code != 0
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalMessageTimeout)
	defer cancel()
	if x.send(last, out) == nil {
		_ = x.conn.Close(status, reason) // the client may have closed it
	}
}

// closeReason truncates a message to fit in a WebSocket close frame.
func closeReason(s string) string {
	const maxLen = 120
	if len(s) <= maxLen {
		return s
	}
	for cut := maxLen; ; cut-- {
		if s[cut]&0xC0 != 0x80 {
			return s[:cut]
		}
	}
}
