package apiserver

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
)

// upgradeHeaders returns the headers that open a WebSocket, which are forwarded with the request.
func upgradeHeaders() []string {
	return []string{"Upgrade", "Connection", "Sec-Websocket-Key", "Sec-Websocket-Version", "Sec-Websocket-Protocol"}
}

// checkUpgrade rejects requests that do not open a WebSocket, and cross-origin requests, which browsers allow because
// they are GETs.
func (c *call) checkUpgrade() error {
	h := c.r.Header
	if !strings.EqualFold(h.Get("Upgrade"), "websocket") ||
		!strings.Contains(strings.ToLower(h.Get("Connection")), "upgrade") ||
		h.Get("Sec-Websocket-Key") == "" || h.Get("Sec-Websocket-Version") != "13" {
		return api.NewError(api.CodeInvalid, "use a WebSocket client (version 13) or the command line",
			"%s %s requires a WebSocket", c.rt.Method, c.rt.Path)
	}
	origin := h.Get("Origin")
	if origin == "" {
		return nil
	}
	u, err := url.Parse(origin)
	if err != nil || !strings.EqualFold(u.Host, c.r.Host) {
		return api.NewError(api.CodeForbidden, "use the command line or a page served by the agent",
			"cross-origin requests from %q are not allowed", origin)
	}
	return nil
}

// accept opens the request's WebSocket. The handler must close it.
func (c *call) accept(limit int64) (*websocket.Conn, error) {
	if c.early != nil {
		return c.useEarly(limit), nil
	}
	return c.upgrade(c.w, limit)
}

func (c *call) upgrade(w http.ResponseWriter, limit int64) (*websocket.Conn, error) {
	c.setHeaders(w.Header())
	conn, err := websocket.Accept(w, c.r, &websocket.AcceptOptions{
		InsecureSkipVerify: true, // checkUpgrade verified the origin on the agent that received the request
	})
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "cannot open a WebSocket: %s", err)
	}
	conn.SetReadLimit(limit)
	return conn, nil
}

// passUpgrade connects the client to the agent that opened the WebSocket, until either side closes it.
func (c *call) passUpgrade(res *http.Response) {
	upstream, ok := res.Body.(io.ReadWriteCloser)
	if !ok {
		panic(http.ErrAbortHandler)
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	client, buf, err := c.w.rc.Hijack()
	if err != nil {
		panic(http.ErrAbortHandler) // HTTP/2, or the client has disconnected
	}
	c.w.code = "101"
	var wg sync.WaitGroup
	defer wg.Wait()
	closeBoth := sync.OnceFunc(func() { // everything that was sent has been forwarded
		_ = client.Close()
		_ = upstream.Close()
	})
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	head := *res
	head.Body = nil
	err = client.SetWriteDeadline(time.Now().Add(finalMessageTimeout))
	if err == nil {
		err = head.Write(buf)
	}
	if err == nil {
		err = buf.Flush()
	}
	if err != nil || client.SetWriteDeadline(time.Time{}) != nil {
		return
	}
	wg.Go(func() {
		defer closeBoth()
		defer c.s.b.Panics.Recover(panics.API)
		_, _ = io.Copy(upstream, buf.Reader) // returns when either side closes
	})
	_, _ = io.Copy(client, upstream) // returns when either side closes
}
