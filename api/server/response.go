package server

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// answerWriter writes an answer with a deadline for its reader, and remembers the status.
type answerWriter struct {
	http.ResponseWriter
	rc      *http.ResponseController
	timeout time.Duration
	code    string // the status; "" before it is sent
}

// WriteHeader sends the status.
func (w *answerWriter) WriteHeader(status int) {
	if w.code == "" {
		w.code = strconv.Itoa(status)
	}
	_ = w.rc.SetWriteDeadline(time.Now().Add(w.timeout)) // the next write reports a closed connection
	w.ResponseWriter.WriteHeader(status)
}

// Write gives the reader the write timeout plus a second per KiB.
func (w *answerWriter) Write(p []byte) (int, error) {
	if w.code == "" {
		w.code = strconv.Itoa(http.StatusOK)
	}
	deadline := time.Now().Add(w.timeout + time.Duration(len(p)>>10)*time.Second)
	if err := w.rc.SetWriteDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap is for http.ResponseController.
func (w *answerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// began reports whether something was sent: from then on an error can only abort the answer.
func (w *answerWriter) began() bool { return w.code != "" }

// flushing flushes after every write, so that a follower sees each line at once.
type flushing struct{ w *answerWriter }

// Write writes p and flushes.
func (f flushing) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	if err := f.w.rc.Flush(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return n, err
	}
	return n, nil
}

// fail answers an error. What the caller must not see is logged.
func (c *call) fail(err error) {
	e, known := asError(err)
	if !known {
		c.s.noisy.Write(c.s.log, hclog.Error, "answer a request", "route", c.rt.Name, "error", err)
	}
	if c.w.began() {
		panic(http.ErrAbortHandler) // the only way to tell the reader that the answer is incomplete
	}
	out := *e
	out.Message = state.HideJobs(e.Message, err, c.seesJobs)
	out.RequestID = c.requestID
	if c.early != nil {
		c.w.code = strconv.Itoa(out.Status())
		c.early.fail(&out)
		return
	}
	c.mark(c.w.Header())
	writeError(c.w, &out)
}

// writeError writes an error as JSON.
func writeError(w http.ResponseWriter, e *api.Error) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set(api.HeaderError, e.Code)
	if e.Code == api.CodeBusy {
		h.Set("Retry-After", "1")
	}
	if e.Code == api.CodeTooLarge || e.Code == api.CodeTimeout {
		h.Set("Connection", "close") // the rest of the body may still arrive
	}
	data, err := json.Marshal(e)
	if err != nil {
		data = []byte(`{"Code":"internal"}`) // cannot happen: strings always marshal
	}
	w.WriteHeader(e.Status())
	_, _ = w.Write(append(data, '\n')) // the reader may be gone
}

// reply answers a value as JSON.
func (c *call) reply(v any) error {
	out, ready := v.(*encoded)
	if !ready {
		var err error
		if out, err = encode(v, c.opts.pretty); err != nil {
			return err
		}
	}
	h := c.w.Header()
	c.mark(h)
	if c.rt.Method == http.MethodGet {
		tag := out.etag
		if tag == "" {
			tag = entityTag(out.data)
		}
		h.Set("Etag", tag)
		if hasTag(c.r.Header.Values("If-None-Match"), tag) {
			c.w.WriteHeader(http.StatusNotModified)
			return nil
		}
	}
	data := c.compress(out, h)
	h.Set("Content-Type", "application/json")
	h.Set("Content-Length", strconv.Itoa(len(data)))
	c.w.WriteHeader(http.StatusOK)
	_, _ = c.w.Write(data) // the reader may be gone
	return nil
}

// entityTag is the same for the same bytes, whichever server sends them.
func entityTag(data []byte) string {
	sum := sha256.Sum256(data)
	return `"` + hex.EncodeToString(sum[:16]) + `"`
}

// readBody reads the body of a route that is not a stream, bounded in size and time.
func (c *call) readBody() error {
	defer c.endUpload()
	if c.rt.MaxBody == 0 {
		return nil
	}
	if c.r.ContentLength > c.rt.MaxBody {
		return c.tooLarge()
	}
	// The request keeps its own Body, by which net/http knows whether to send "100 Continue".
	c.in = &slowBody{ReadCloser: http.MaxBytesReader(c.w.ResponseWriter, c.r.Body, c.rt.MaxBody), c: c,
		start: time.Now()}
	if c.rt.Stream {
		return nil
	}
	var err error
	if n := c.r.ContentLength; n >= 0 {
		c.body = make([]byte, n)
		_, err = io.ReadFull(c.in, c.body)
	} else {
		c.body, err = io.ReadAll(c.in)
	}
	if err != nil {
		return c.bodyError(err)
	}
	return nil
}

func (c *call) tooLarge() *api.Error {
	return api.NewError(api.CodeTooLarge, "",
		"the body of %s %s must not exceed %d bytes", c.rt.Method, c.rt.Path, c.rt.MaxBody)
}

// bodyError says why a body could not be read.
func (c *call) bodyError(err error) error {
	var tooLarge *http.MaxBytesError
	var slow interface{ Timeout() bool }
	switch {
	case errors.As(err, &tooLarge):
		return c.tooLarge()
	case errors.As(err, &slow) && slow.Timeout():
		return api.NewError(api.CodeTimeout, "", "the body did not arrive within %s", c.s.b.Limits.BodyTimeout)
	}
	return api.NewError(api.CodeInvalid, "", "the body ended early")
}

// slowBody gives a body the body timeout plus a second per KiB to arrive.
type slowBody struct {
	io.ReadCloser
	c     *call
	start time.Time
	read  int64
}

// Read sets the deadline for what comes next. At the end it removes it, as it would cancel the request.
func (b *slowBody) Read(p []byte) (int, error) {
	deadline := b.start.Add(b.c.s.b.Limits.BodyTimeout + time.Duration(b.read>>10)*time.Second)
	pause := b.c.s.b.Limits.BodyTimeout // a fast start does not earn a long pause
	if b.c.rt.Stream {
		pause = max(pause, streamPatience)
	}
	if latest := time.Now().Add(pause); latest.Before(deadline) {
		deadline = latest
	}
	if err := b.c.w.rc.SetReadDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	if errors.Is(err, io.EOF) {
		if e := b.c.w.rc.SetReadDeadline(time.Time{}); e != nil && !errors.Is(e, http.ErrNotSupported) {
			return n, e
		}
	}
	return n, err
}

// hasTag reports whether an If-None-Match header names the tag.
func hasTag(header []string, tag string) bool {
	for _, list := range header {
		for one := range strings.SplitSeq(list, ",") {
			one = strings.TrimPrefix(strings.TrimSpace(one), "W/")
			if one == tag || one == "*" {
				return true
			}
		}
	}
	return false
}
