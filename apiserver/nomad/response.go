package nomad

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
)

// responseWriter buffers a response until it can be translated, either as a whole or line by line. Other responses,
// including websockets, pass through.
type responseWriter struct {
	http.ResponseWriter
	translation
	head   bool         // the request's method is HEAD
	path   string       // escaped request path
	status int          // 0 until WriteHeader is called
	buf    bytes.Buffer // data that is not translated yet
}

// failed reports whether the response is an API error. The health report of an unhealthy agent is not one.
func (w *responseWriter) failed() bool { return w.Header().Get(api.HeaderError) != "" }

// buffering reports whether the response must be complete before it is sent.
func (w *responseWriter) buffering() bool {
	return !w.head && (w.failed() || w.body != nil && w.status == http.StatusOK)
}

// WriteHeader records the status, and sends it unless the body is being buffered.
func (w *responseWriter) WriteHeader(status int) {
	if w.status != 0 {
		return
	}
	w.status = status
	if w.failed() || w.body != nil {
		w.Header().Del("Content-Length") // translation changes the length
	}
	if !w.buffering() {
		w.ResponseWriter.WriteHeader(status)
	}
}

// Write buffers, translates or passes through a part of the body.
func (w *responseWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK) // no effect if the status is already set
	switch {
	case w.buffering():
		return w.buf.Write(p)
	case w.line == nil:
		return w.ResponseWriter.Write(p)
	}
	w.buf.Write(p)
	for {
		end := bytes.IndexByte(w.buf.Bytes(), '\n')
		if end < 0 {
			return len(p), nil
		}
		line, err := w.line.json(w.buf.Next(end + 1))
		if err != nil {
			return 0, err
		}
		if _, err := w.ResponseWriter.Write(append(line, '\n')); err != nil {
			return 0, err
		}
	}
}

// FlushError flushes the response unless it is being buffered.
func (w *responseWriter) FlushError() error {
	if w.buffering() {
		return nil
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// finish translates and sends a buffered response.
func (w *responseWriter) finish() {
	if w.status == 0 || !w.buffering() {
		return
	}
	data, contentType := w.buf.Bytes(), "application/json"
	if w.failed() {
		var e api.Error
		if json.Unmarshal(data, &e) == nil {
			var text string
			w.status, text = plainError(w.path, &e)
			data = []byte(text)
		}
		contentType = "text/plain; charset=utf-8"
	} else {
		var err error
		if data, err = w.body.json(data); err != nil {
			w.status, data, contentType = http.StatusInternalServerError, []byte(err.Error()), "text/plain; "+
				"charset=utf-8"
		}
	}
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Content-Length", strconv.Itoa(len(data)))
	w.ResponseWriter.WriteHeader(w.status)
	_, _ = w.ResponseWriter.Write(data) // the client may have disconnected
}

// json translates data and encodes the result.
func (t translator) json(data []byte) ([]byte, error) {
	v, err := t(data)
	if err == nil {
		data, err = json.Marshal(v)
	}
	if err != nil {
		return nil, fmt.Errorf("translate the response for Nomad's clients: %w", err)
	}
	return data, nil
}

// plainError returns the status and the text of an error, because Nomad's clients display the body verbatim.
func plainError(path string, e *api.Error) (status int, text string) {
	if reason := unsupportedReason(path, e.Code); reason != "" {
		e = notSupported("%s", reason)
	}
	status, text = e.Status(), e.Error()
	switch e.Code {
	case codeNotSupported:
		status = http.StatusNotImplemented
	case codeLocked:
		status = http.StatusLocked
	case api.CodeForbidden: // clients recognize this prefix, and then try requests that need fewer capabilities
		text = "Permission denied: " + strings.TrimPrefix(text, "permission denied: ")
	}
	return status, text
}
