package server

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

// upgradeHeaders open a websocket, and are forwarded with the request.
func upgradeHeaders() []string {
	return []string{"Upgrade", "Connection", "Sec-Websocket-Key", "Sec-Websocket-Version", "Sec-Websocket-Protocol"}
}

// checkUpgrade refuses requests that do not open a websocket, and those from pages of another origin, which browsers
// let through as harmless GETs.
func (c *call) checkUpgrade() error {
	h := c.r.Header
	if !strings.EqualFold(h.Get("Upgrade"), "websocket") ||
		!strings.Contains(strings.ToLower(h.Get("Connection")), "upgrade") ||
		h.Get("Sec-Websocket-Key") == "" || h.Get("Sec-Websocket-Version") != "13" {
		return api.NewError(api.CodeInvalid, "use a websocket client (version 13) or the command line",
			"%s %s needs a websocket", c.rt.Method, c.rt.Path)
	}
	origin := h.Get("Origin")
	if origin == "" {
		return nil
	}
	u, err := url.Parse(origin)
	if err != nil || !strings.EqualFold(u.Host, c.r.Host) {
		return api.NewError(api.CodeForbidden, "use the command line or a page served by the agent",
			"the agent refuses requests from pages of the origin %q", origin)
	}
	return nil
}

// accept opens the websocket that the request asks for. The handler must close it.
func (c *call) accept(limit int64) (*websocket.Conn, error) {
	if c.early != nil {
		return c.useEarly(limit), nil
	}
	return c.upgrade(c.w, limit)
}

func (c *call) upgrade(w http.ResponseWriter, limit int64) (*websocket.Conn, error) {
	c.mark(w.Header())
	conn, err := websocket.Accept(w, c.r, &websocket.AcceptOptions{
		InsecureSkipVerify: true, // checkUpgrade did, on the agent that the client asked
	})
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "open a websocket: %s", err)
	}
	conn.SetReadLimit(limit)
	return conn, nil
}

// passUpgrade connects the client to the agent that opened the websocket, until one of them closes it.
func (c *call) passUpgrade(res *http.Response) {
	there, ok := res.Body.(io.ReadWriteCloser)
	if !ok {
		panic(http.ErrAbortHandler)
	}
	ctx, cancel := c.untilClosing()
	defer cancel()
	here, buf, err := c.w.rc.Hijack()
	if err != nil {
		panic(http.ErrAbortHandler) // HTTP/2, or the client is gone
	}
	c.w.code = "101"
	var wg sync.WaitGroup
	defer wg.Wait()
	end := sync.OnceFunc(func() { // what either side has sent was passed on
		_ = here.Close()
		_ = there.Close()
	})
	defer end()
	defer context.AfterFunc(ctx, end)()
	head := *res
	head.Body = nil
	err = here.SetWriteDeadline(time.Now().Add(lastWords))
	if err == nil {
		err = head.Write(buf)
	}
	if err == nil {
		err = buf.Flush()
	}
	if err != nil || here.SetWriteDeadline(time.Time{}) != nil {
		return
	}
	wg.Go(func() {
		defer end()
		defer c.s.b.Panics.Recover(panics.API)
		_, _ = io.Copy(there, buf.Reader) // ends when either does
	})
	_, _ = io.Copy(here, there) // ends when either does
}
