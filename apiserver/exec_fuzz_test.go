package apiserver

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
)

// frame returns a client WebSocket frame (RFC 6455 §5.2), masked with zeros. length overrides the length in its header.
func frame(first byte, payload string, length ...uint64) []byte {
	n := uint64(len(payload))
	if len(length) > 0 {
		n = length[0]
	}
	out := []byte{first}
	switch {
	case n < 126:
		out = append(out, 0x80|byte(n))
	case n < 1<<16:
		out = binary.BigEndian.AppendUint16(append(out, 0x80|126), uint16(n))
	default:
		out = binary.BigEndian.AppendUint64(append(out, 0x80|127), n)
	}
	return append(append(out, 0, 0, 0, 0), payload...)
}

const (
	textFrame  = 0x81
	closeFrame = 0x88
)

// hijacked is a response writer whose connection can be hijacked immediately.
type hijacked struct {
	conn   net.Conn
	header http.Header
}

func (h hijacked) Header() http.Header { return h.header }

func (hijacked) WriteHeader(int) {}

func (hijacked) Write(p []byte) (int, error) { return len(p), nil }

func (h hijacked) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return h.conn, bufio.NewReadWriter(bufio.NewReader(h.conn), bufio.NewWriter(h.conn)), nil
}

// FuzzExecFrames sends arbitrary bytes to the agent's side of an exec session and disconnects. Nothing may panic, and
// the command must be killed, whether it is reading its input, waiting or writing endlessly.
func FuzzExecFrames(f *testing.F) {
	for _, frames := range [][][]byte{
		nil,
		{frame(textFrame, `{"stdin":{"data":"bW9v"}}`), frame(textFrame, `{"stdin":{"close":true}}`),
			frame(closeFrame, "\x03\xe8")},
		{frame(textFrame, `{"tty_size":{"height":24,"width":80}}`), frame(textFrame, `{}`), frame(0x8a, "pong"),
			frame(0x89, "ping")},
		{frame(textFrame, `{"tty_size":{"height":-1,"width":99999999}}`)},
		{frame(textFrame, `not json`)}, {frame(textFrame, `{"stdin":{"data":"%%%"}}`)}, {frame(0x82, "\x00\xff")},
		{frame(0x01, `{"stdin":`), frame(0x80, `{"close":true}}`)}, {frame(0x01, "{"), frame(textFrame, "{}")},
		{frame(0x80, "of nothing")},
		{frame(textFrame, "", 1<<62)}, {frame(textFrame, "x", 1<<20)}, {frame(textFrame, "short", 100)},
		{frame(0xf1, "{}")}, {frame(0x83, "{}")},
		{frame(closeFrame, "\x00")}, {frame(closeFrame, "\x03\xe8\xff\xfe")}, {frame(0x09, "a ping in pieces")},
		{{textFrame, 2, '{', '}'}},
		{frame(textFrame, `{"stdin":{"data":"bW9v","close":true}}`), frame(textFrame, `{"stdin":{"data":"bW9v"}}`)},
	} {
		var all []byte
		for _, item := range frames {
			all = append(all, item...)
		}
		for kind := range 3 {
			f.Add(all, uint8(kind))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte, kind uint8) {
		local, remote := net.Pipe()
		r, err := http.NewRequest(http.MethodGet, "/", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header = websocketHeaders()
		ws, err := websocket.Accept(hijacked{local, http.Header{}}, r, nil)
		if err != nil {
			t.Fatal(err)
		}
		ws.SetReadLimit(api.MaxExecFrame)
		x := execServer{c: &call{s: &Server{log: hclog.NewNullLogger()}, r: r}, conn: ws,
			firstMessage: make(chan struct{})}
		x.lastSeen.update()
		var wg sync.WaitGroup
		served := make(chan struct{})
		wg.Go(func() {
			defer close(served)
			x.serve(t.Context(), commandOf(kind), kind&8 != 0)
		})
		wg.Go(func() { _, _ = io.Copy(io.Discard, remote) })
		_ = remote.SetWriteDeadline(time.Now().Add(10 * time.Second))
		_, _ = remote.Write(data) // the agent may already have closed the connection
		_ = remote.Close()
		select {
		case <-served:
		case <-time.After(20 * time.Second):
			t.Errorf("the command outlived its client, which sent %q", data)
			_ = local.Close()
		}
		wg.Wait()
	})
}

// TestExecThatReadsNothing checks that the next heartbeat detects a disconnected client when the command is not reading
// its input, which blocks all reads from the client.
func TestExecThatReadsNothing(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		alloc := h.place("web", "c1").ID
		_, conn := h.upgrade("s2:4646", "/v1/client/allocation/"+alloc+"/exec?command=%5B%22hang%22%5D",
			websocketHeaders())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer conn.Close()
		wg.Go(func() { _, _ = io.Copy(io.Discard, conn) })
		if _, err := conn.Write(frame(textFrame, `{"stdin":{"data":"bW9v"}}`)); err != nil {
			t.Error(err)
		}
		h.advance(heartbeatTimeout + heartbeatInterval) // blocked stdin must not count as a timeout
		if n, _ := h.agents["c1"].inside.state(); n != 1 {
			t.Errorf("%d commands running, want 1", n)
		}
		_ = conn.Close()
		h.advance(2 * heartbeatInterval)
		if n, ended := h.agents["c1"].inside.state(); n != 0 || !errors.Is(ended, errClientGone) {
			t.Errorf("%d commands running, last stopped by %v", n, ended)
		}
	})
}

// commandOf returns a command that reads, waits or writes, depending on kind.
func commandOf(kind uint8) ExecFunc {
	return func(ctx context.Context, x api.ExecIO) (int, error) {
		switch kind % 3 {
		case 0:
			_, err := io.Copy(x.Stdout, x.Stdin)
			return 0, err
		case 1: // a command that ignored its input would stop only after a heartbeat; see TestExecThatReadsNothing
			_, _ = io.Copy(io.Discard, x.Stdin)
			<-ctx.Done()
			return -1, context.Cause(ctx)
		}
		for ctx.Err() == nil {
			if _, err := x.Stderr.Write(make([]byte, 1000)); err != nil {
				return 1, errors.Join(err, context.Cause(ctx))
			}
		}
		return 0, nil
	}
}
