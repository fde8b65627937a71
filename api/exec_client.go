package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/coder/websocket"
)

const (
	// beatEvery is the interval of heartbeats.
	beatEvery = 10 * time.Second
	// execPiece bounds the part of a stream in one message.
	execPiece = 32 << 10
)

// execClient is the client's end of one exec.
type execClient struct {
	conn *websocket.Conn
	x    ExecIO
}

func (e *execClient) run(ctx context.Context) (int, error) {
	defer func() { _ = e.conn.CloseNow() }() // said goodbye below, or not to be waited for
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	if stdin, ok := e.x.Stdin.(io.Closer); ok {
		defer func() { _ = stdin.Close() }() // what is typed from now on is not for this command
	}
	defer cancel()
	e.greet(ctx)
	wg.Go(func() { e.feed(ctx) })
	wg.Go(func() { e.tend(ctx) })
	code, err := e.listen(ctx)
	if err == nil {
		_ = e.conn.Close(websocket.StatusNormalClosure, "") // the agent may have closed it already
	}
	return code, err
}

// greet sends the terminal's size, if one is known, ahead of all input. The agent starts the command with it.
func (e *execClient) greet(ctx context.Context) {
	var in ExecInput
	select {
	case size, open := <-e.x.Resize:
		if open {
			in.TTYSize = &size
		}
	default:
	}
	_ = e.send(ctx, in) // the reader of the other direction says why
}

// listen hands out what the command writes until it has ended.
func (e *execClient) listen(ctx context.Context) (int, error) {
	for {
		_, data, err := e.conn.Read(ctx)
		if err != nil {
			return -1, brokenExec(ctx, err)
		}
		var out ExecOutput
		if err := json.Unmarshal(data, &out); err != nil {
			return -1, fmt.Errorf("understand the agent: %w", err)
		}
		for _, s := range []struct {
			to io.Writer
			d  *ExecData
		}{{e.x.Stdout, out.Stdout}, {e.x.Stderr, out.Stderr}} {
			if s.d == nil || s.to == nil || len(s.d.Data) == 0 {
				continue
			}
			if _, err := s.to.Write(s.d.Data); err != nil {
				return -1, fmt.Errorf("write the command's output: %w", err)
			}
		}
		switch {
		case out.Error != nil && out.Result != nil:
			return out.Result.ExitCode, out.Error
		case out.Error != nil:
			return -1, out.Error
		case out.Exited && out.Result != nil:
			return out.Result.ExitCode, nil
		}
	}
}

// brokenExec says why the connection to a running command ended.
func brokenExec(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var closed websocket.CloseError
	if errors.As(err, &closed) && closed.Reason != "" {
		return NewError(CodeInternal, "", "%s", closed.Reason)
	}
	return NewError(CodeUnreachable, "the command was killed with it; run it again",
		"the connection to the command broke: %s", err)
}

// feed sends the command its input.
func (e *execClient) feed(ctx context.Context) {
	in := e.x.Stdin
	if in == nil {
		in = bytes.NewReader(nil)
	}
	buf := make([]byte, execPiece)
	for ctx.Err() == nil {
		n, err := in.Read(buf)
		if n > 0 && e.send(ctx, ExecInput{Stdin: &ExecData{Data: buf[:n]}}) != nil {
			return // the reader of the other direction says why
		}
		if err != nil {
			_ = e.send(ctx, ExecInput{Stdin: &ExecData{Close: true}}) // the reader of the other direction says why
			return
		}
	}
}

// tend sends changes of the terminal's size, and heartbeats.
func (e *execClient) tend(ctx context.Context) {
	beat := time.NewTicker(beatEvery)
	defer beat.Stop()
	for {
		var in ExecInput
		select {
		case <-ctx.Done():
			return
		case size, open := <-e.x.Resize:
			if !open {
				e.x.Resize = nil
				continue
			}
			in.TTYSize = &size
		case <-beat.C:
		}
		if e.send(ctx, in) != nil {
			return // the reader of the other direction says why
		}
	}
}

func (e *execClient) send(ctx context.Context, in ExecInput) error {
	data, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return e.conn.Write(ctx, websocket.MessageText, data)
}
