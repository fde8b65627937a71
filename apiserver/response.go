package apiserver

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// responseWriter sets a deadline for each write and records the status.
type responseWriter struct {
	http.ResponseWriter
	rc      *http.ResponseController
	timeout time.Duration
	code    string // the HTTP status; "" until it is sent
	call    *call
	copy    *bytes.Buffer // if set, receives the start of the body
}

// WriteHeader sends the status.
func (w *responseWriter) WriteHeader(status int) {
	if w.code == "" {
		w.code = strconv.Itoa(status)
	}
	w.call.endTurn()
	if w.call.r.ProtoMajor > 1 && !w.call.caller.Stranger {
		w.Header().Del("Connection") // a failed request must not close the connection of the others
	}

	_ = w.rc.SetWriteDeadline(time.Now().Add(w.timeout)) // the next write reports a closed connection
	w.ResponseWriter.WriteHeader(status)
}

// Write writes p with a deadline of the write timeout plus a second per KiB. A revoked stream gets no more
// data, even if its handler does not watch the context.
func (w *responseWriter) Write(p []byte) (int, error) {
	isData := w.code == "" || w.code[0] == '2'
	if err := w.call.streamRevoked(); err != nil && isData {
		return 0, err
	}

	if w.code == "" {
		w.code = strconv.Itoa(http.StatusOK)
	}
	if w.copy != nil && w.copy.Len() < api.DefaultMaxBody {
		w.copy.Write(p)
	}
	deadline := time.Now().Add(w.timeout + time.Duration(len(p)>>10)*time.Second)
	if err := w.rc.SetWriteDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// started reports whether the status has been sent. After that, an error can only abort the response.
func (w *responseWriter) started() bool { return w.code != "" }

// flushWriter flushes after every write, so that a streaming client sees each line immediately.
type flushWriter struct{ w *responseWriter }

// Write writes p and flushes.
func (f flushWriter) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	if err := f.w.rc.Flush(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return n, err
	}
	return n, nil
}

// fail sends an error response. Unexpected errors are logged and hidden from the caller.
func (c *call) fail(err error) {
	e, known := asError(err)
	if !known {
		c.s.limitedLog.Write(c.s.log, hclog.Error, "request failed", "route", c.rt.Name, "error", err)
	}
	if c.w.started() {
		panic(http.ErrAbortHandler) // the only way to signal an incomplete response to the client
	}
	out := *e
	out.Message = state.HideJobs(e.Message, err, c.canSeeJobs)
	out.RequestID = c.requestID
	if c.early != nil {
		c.w.code = strconv.Itoa(out.Status())
		c.early.fail(&out)
		return
	}
	c.setHeaders(c.w.Header())
	writeError(c.w, &out)
}

// writeError writes an error as JSON.
func writeError(w http.ResponseWriter, e *api.Error) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set(api.HeaderError, e.Code)
	if e.Code == api.CodeBusy || e.Status() == http.StatusServiceUnavailable {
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
	_, _ = w.Write(append(data, '\n')) // the client may have disconnected
}

// reply sends v as a JSON response.
func (c *call) reply(v any) error {
	out, ready := v.(*encoded)
	if !ready {
		var err error
		if out, err = encode(shown(c, v), c.opts.pretty); err != nil {
			return err
		}
	}
	h := c.w.Header()
	c.setHeaders(h)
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
	_, _ = c.w.Write(data) // the client may have disconnected
	return nil
}

// entityTag returns the ETag of data. It depends only on the content, so all servers return the same tag.
func entityTag(data []byte) string {
	sum := sha256.Sum256(data)
	return `"` + hex.EncodeToString(sum[:16]) + `"`
}

// hasTag reports whether an If-None-Match header matches tag.
func hasTag(header []string, tag string) bool {
	for _, list := range header {
		for candidate := range strings.SplitSeq(list, ",") {
			candidate = strings.TrimPrefix(strings.TrimSpace(candidate), "W/")
			if candidate == tag || candidate == "*" {
				return true
			}
		}
	}
	return false
}

// minGzipSize is the size in bytes from which a response is compressed.
const minGzipSize = 2 << 10

// acceptsGzip reports whether the client accepts gzip-compressed responses.
func (c *call) acceptsGzip() bool {
	for _, list := range c.r.Header.Values("Accept-Encoding") {
		for coding := range strings.SplitSeq(list, ",") {
			name, weight, _ := strings.Cut(strings.TrimSpace(coding), ";")
			if name == "gzip" && strings.ReplaceAll(weight, " ", "") != "q=0" {
				return true
			}
		}
	}
	return false
}

// compress returns the body to send, compressed if that is worthwhile and the client accepts it, and sets the headers.
func (c *call) compress(e *encoded, h http.Header) []byte {
	if e.gzipped || len(e.data) >= minGzipSize {
		h.Add("Vary", "Accept-Encoding")
	}
	if !e.gzipped && (len(e.data) < minGzipSize || !c.acceptsGzip()) {
		return e.data
	}
	h.Set("Content-Encoding", "gzip")
	if e.gzipped {
		return e.data
	}
	return gzipBytes(e.data)
}

// gzipBytes compresses data at the fastest level, which still shrinks lists to about a tenth.
func gzipBytes(data []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // fails only for an invalid level
	_, _ = w.Write(data)                            // writes to a buffer cannot fail
	_ = w.Close()
	return b.Bytes()
}
