package apiserver

import (
	"context"
	"net/http"
	"time"

	"github.com/drover-io/drover/api"
)

// withDeadlines limits the time for I/O outside any route: a body that net/http discards because the request was
// rejected, and responses to requests that match no route. A route sets its own deadlines as it reads and writes.
func (s *Server) withDeadlines(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor > 1 { // HTTP/2 discards no body, and its write deadline would also end a long poll
			next.ServeHTTP(w, r)
			return
		}

		// If the connection is closed, the next read or write reports it.
		rc := http.NewResponseController(w)
		if r.ContentLength != 0 {
			_ = rc.SetReadDeadline(time.Now().Add(s.b.Limits.BodyTimeout))
		}
		_ = rc.SetWriteDeadline(time.Now().Add(s.b.Limits.BodyTimeout + s.b.Limits.WriteTimeout))
		next.ServeHTTP(w, r)
		// This covers what net/http sends after the handler returns, such as the end of an idle stream.
		_ = rc.SetWriteDeadline(time.Now().Add(s.b.Limits.BodyTimeout + s.b.Limits.WriteTimeout))
	})
}

// upload identifies the request bodies that one client is sending to one route.
type upload struct{ client, route string }

// awaitUpload waits until the client's uploads occupy less than a quarter of the route's concurrency. Otherwise slow
// bodies from one client could lock all others out of the route.
func (c *call) awaitUpload() (err error) {
	if c.r.ContentLength == 0 || c.rt.MaxBody == 0 || c.rt.Stream {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.b.Limits.BodyTimeout)
	defer cancel()
	key := upload{c.sender.client, c.rt.Name}
	if c.releaseUpload, err = c.s.uploads.Acquire(ctx, key, max(1, c.rt.Concurrency/4)); err != nil {
		return api.NewError(api.CodeBusy, "try again", "this client is already sending too many requests to %s %s",
			c.rt.Method, c.rt.Path)
	}
	return nil
}

// endUpload releases the slot taken by awaitUpload.
func (c *call) endUpload() {
	if c.releaseUpload != nil {
		c.releaseUpload()
		c.releaseUpload = nil
	}
}
