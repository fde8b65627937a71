package server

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
	// beatEvery is the interval of heartbeats.
	beatEvery = 10 * time.Second
	// execPiece bounds the part of a stream in one message.
	execPiece = 32 << 10
	// beatPatience is how long a client may be silent.
	beatPatience = 2 * time.Minute
	// sizePatience is how long a command with a terminal waits for the client's first message, which has its size.
	sizePatience = 2 * time.Second
	// lastWords bounds sending the end of an exchange.
	lastWords = 5 * time.Second
)

// errClientGone ends what runs for a client that has gone.
var errClientGone = errors.New("the client has gone away")

// hearing remembers when the client was last heard.
type hearing struct{ at atomic.Int64 }

func (h *hearing) note() { h.at.Store(time.Now().UnixNano()) }

func (h *hearing) since() time.Duration { return time.Since(time.Unix(0, h.at.Load())) }

// execServer is the agent's end of one exec.
type execServer struct {
	c     *call
	conn  *websocket.Conn
	heard hearing
	spoke chan struct{} // closed at the client's first message
	busy  atomic.Bool   // the command does not read its input, so nothing more can be heard
}

// serve runs the command until it has ended, the client has gone or ctx has ended, and tells the client.
func (x *execServer) serve(ctx context.Context, run ExecFunc, tty, handshake bool) {
	defer func() { _ = x.conn.CloseNow() }() // conclude closes it properly
	ctx, cancel := context.WithCancelCause(ctx)
	stdin, feed := io.Pipe()
	resize := make(chan api.TTYSize, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer func() { _ = stdin.Close() }() // never fails
	defer cancel(nil)
	wg.Go(func() {
		err := x.c.s.b.Panics.Do(panics.API, func() error { return x.listen(ctx, feed, resize, handshake) })
		_ = feed.CloseWithError(io.EOF) // never fails
		cancel(err)
	})
	wg.Go(func() {
		if err := x.c.s.b.Panics.Do(panics.API, func() error { x.beat(ctx, cancel); return nil }); err != nil {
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
	x.conclude(ctx, code, err)
}

// awaitSize holds the command back until its terminal's size is known: many programs ask only when they start.
func (x *execServer) awaitSize(ctx context.Context) {
	patience := time.NewTimer(sizePatience)
	defer patience.Stop()
	select {
	case <-x.spoke:
	case <-patience.C:
	case <-ctx.Done():
	}
}

// listen passes on what the client sends until it has gone, and returns why it stopped.
func (x *execServer) listen(ctx context.Context, feed *io.PipeWriter, resize chan api.TTYSize, handshake bool) error {
	spoke := sync.OnceFunc(func() { close(x.spoke) })
	for first := true; ; first = false {
		_, data, err := x.conn.Read(ctx)
		if err != nil {
			return errClientGone
		}
		x.heard.note()
		if first && handshake {
			continue // an agent of level 3 has forwarded it instead of reading it
		}
		in, err := decodeExecInput(data)
		if err != nil {
			return err
		}
		if in.TTYSize != nil {
			newest(resize, *in.TTYSize)
		}
		spoke()
		if in.Stdin == nil {
			continue
		}
		if len(in.Stdin.Data) > 0 { // writing nothing to a pipe would block too
			x.busy.Store(true)
			_, _ = feed.Write(in.Stdin.Data) // the command may not read any more
			x.busy.Store(false)
		}
		x.heard.note()
		if in.Stdin.Close {
			_ = feed.Close() // never fails
		}
	}
}

// newest replaces a value that nobody has taken yet.
func newest[T any](ch chan T, v T) {
	select {
	case <-ch:
	default:
	}
	select {
	case ch <- v:
	default:
	}
}

// beat sends heartbeats, to notice clients that have gone silently. Websocket pings would not do: a client whose input
// the command does not read cannot answer them.
func (x *execServer) beat(ctx context.Context, cancel context.CancelCauseFunc) {
	for pause.For(ctx, beatEvery) == nil {
		err := x.send(ctx, api.ExecOutput{})
		if err != nil || !x.busy.Load() && x.heard.since() > beatPatience {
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
	ctx, cancel := context.WithTimeout(ctx, streamPatience)
	defer cancel()
	return x.conn.Write(ctx, websocket.MessageText, data)
}

// writerFunc is a function as an io.Writer.
type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// writer sends what is written to it as messages.
func (x *execServer) writer(ctx context.Context, message func(*api.ExecData) api.ExecOutput) io.Writer {
	return writerFunc(func(p []byte) (int, error) {
		for n := 0; n < len(p); n += execPiece {
			if err := x.send(ctx, message(&api.ExecData{Data: p[n:min(n+execPiece, len(p))]})); err != nil {
				return n, err
			}
		}
		return len(p), nil
	})
}

// conclude tells the client how the command ended.
func (x *execServer) conclude(ctx context.Context, code int, err error) {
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
			x.c.s.log.Error("run a command in a task", "alloc", x.c.id(), "error", err)
		}
		out.Error = e
		status = websocket.StatusInternalError
		reason = closeReason(e.Message)
		out.Exited = code != 0
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWords)
	defer cancel()
	if x.send(last, out) == nil {
		_ = x.conn.Close(status, reason) // the client may have closed it
	}
}

// closeReason shortens a message to fit a websocket's close frame.
func closeReason(s string) string {
	const most = 120
	if len(s) <= most {
		return s
	}
	for cut := most; ; cut-- {
		if s[cut]&0xC0 != 0x80 {
			return s[:cut]
		}
	}
}
