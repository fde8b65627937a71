package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/identity"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
)

// A browser cannot set headers on a WebSocket, so with ws_handshake=true it sends its token as the first message. The
// agent that the browser connects to accepts the WebSocket and reads that message. It then authorizes and forwards the
// request as if the token had come in a header, so the node of the allocation never receives the token.

// Limits for WebSockets that are not authorized yet.
const (
	handshakeTimeout       = 10 * time.Second
	maxHandshakeBytes      = 4 << 10
	maxHandshakes          = 128 // half of the route's concurrency
	maxHandshakesPerClient = 16
)

// handshakes counts the WebSockets that are not authorized yet.
type handshakes struct {
	all       gate
	perClient limit.Counter[string]
}

// enter counts a new handshake unless it would exceed a limit. leave may be called more than once.
func (h *handshakes) enter(client string) (leave func(), ok bool) {
	if !h.perClient.Acquire(client, maxHandshakesPerClient) {
		return nil, false
	}
	if !h.all.enter(maxHandshakes) {
		h.perClient.Release(client)
		return nil, false
	}
	return sync.OnceFunc(func() {
		h.all.leave()
		h.perClient.Release(client)
	}), true
}

// earlySocket is a WebSocket that was accepted before its request was authorized.
type earlySocket struct {
	conn       *websocket.Conn
	authorized func() // stops counting it as a handshake
}

// handshake accepts the WebSocket and reads the caller's token, if the request sets ws_handshake.
func (c *call) handshake() error {
	p := parser{values: c.query}
	if !p.flag("ws_handshake") || c.forwarded() {
		return p.err
	}
	leave, ok := c.s.handshakes.enter(limit.Client(c.r.RemoteAddr))
	if !ok {
		return api.NewError(api.CodeBusy, "try again", "too many WebSocket connections are waiting to be authorized")
	}
	// This bypasses c.w, whose status tells dispatch that it is too late to try another agent.
	conn, err := c.upgrade(c.w.ResponseWriter, maxHandshakeBytes)
	if err != nil {
		leave()
		return err
	}
	c.early = &earlySocket{conn: conn, authorized: leave}
	c.query.Del("ws_handshake")

	open, stop := c.untilShutdown()
	defer stop()
	ctx, cancel := context.WithTimeout(open, handshakeTimeout)
	defer cancel()
	var first struct {
		Version int    `json:"version"`
		Token   string `json:"auth_token"`
	}
	_, data, err := conn.Read(ctx)
	if err != nil || json.Unmarshal(data, &first) != nil || first.Version != 1 || !printable(first.Token) {
		return api.NewError(api.CodeInvalid, `send {"version": 1, "auth_token": "<token>"}`,
			"the first message is not a handshake")
	}
	if first.Token != "" && !identity.IsToken(c.caller.Token) { // a task cannot drop its identity; see ServeTasks
		c.caller.Token, c.caller.Speaker = first.Token, ""
	}
	return nil
}

// printable reports whether text is printable ASCII and can therefore be forwarded in a header.
func printable(text string) bool {
	for _, b := range []byte(text) {
		if b < ' ' || b > '~' {
			return false
		}
	}
	return true
}

// useEarly returns the WebSocket of a request that has been authorized.
func (c *call) useEarly(readLimit int64) *websocket.Conn {
	c.w.code = "101"
	c.early.authorized()
	c.early.conn.SetReadLimit(readLimit)
	return c.early.conn
}

// fail sends an error as the last message.
func (e *earlySocket) fail(reason *api.Error) {
	ctx, cancel := context.WithTimeout(context.Background(), finalMessageTimeout)
	defer cancel()
	data, err := json.Marshal(api.ExecOutput{Error: reason})
	if err != nil || e.conn.Write(ctx, websocket.MessageText, data) != nil {
		return
	}
	status := websocket.StatusInternalError
	if reason.Status() < http.StatusInternalServerError {
		status = websocket.StatusPolicyViolation
	}
	_ = e.conn.Close(status, closeReason(reason.Message)) // the client may have closed it
}

func (e *earlySocket) close() {
	_ = e.conn.CloseNow() // it may be closed already
	e.authorized()
}

// hopEarly completes hop for a request whose WebSocket this agent has already accepted.
func (c *call) hopEarly(via http.RoundTripper, req *http.Request, t target, sent *atomic.Bool) attempt {
	upstream, res, err := websocket.Dial(req.Context(), req.URL.String(),
		&websocket.DialOptions{HTTPClient: &http.Client{Transport: via}, HTTPHeader: req.Header})
	if err == nil {
		upstream.SetReadLimit(api.MaxExecFrame)
		c.relay(c.useEarly(api.MaxExecFrame), upstream)
		return attempt{done: true}
	}
	if res == nil {
		return c.failedHop(req.Context(), t, sent.Load(), err)
	}
	if a, refused := c.rejectedAttempt(res.Header, t); refused {
		return a
	}
	reason := &api.Error{}
	if res.Body == nil || json.NewDecoder(res.Body).Decode(reason) != nil || reason.Code == "" {
		reason = api.NewError(api.CodeUnreachable, "", "cannot open a WebSocket to %s: %s", t.addr, err)
	}
	return attempt{err: reason, final: true}
}

// relay copies messages in both directions until either side closes its WebSocket or the request is canceled.
func (c *call) relay(client, agent *websocket.Conn) {
	ctx, cancel := c.untilShutdown()
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer func() { _, _ = client.CloseNow(), agent.CloseNow() }() // they may be closed already
	wg.Go(func() {
		defer cancel()
		defer c.s.b.Panics.Recover(panics.API)
		for {
			kind, data, err := client.Read(ctx)
			if err != nil {
				return // the client has disconnected, which kills the command
			}
			_ = agent.Write(ctx, kind, data) // the command may have exited, with output still on its way
		}
	})
	err := copyMessages(ctx, client, agent)
	if closed, ok := errors.AsType[websocket.CloseError](err); ok {
		_ = client.Close(closed.Code, closed.Reason) // the client may have closed it
	}
}

// copyMessages copies messages until a read fails or the receiver disconnects or is too slow.
func copyMessages(ctx context.Context, to, from *websocket.Conn) error {
	for {
		kind, data, err := from.Read(ctx)
		if err != nil {
			return err
		}
		bounded, cancel := context.WithTimeout(ctx, streamStallTimeout)
		err = to.Write(bounded, kind, data)
		cancel()
		if err != nil {
			return err
		}
	}
}
