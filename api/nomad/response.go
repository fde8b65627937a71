package nomad

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/drover-io/drover/api"
)

// answer holds back what the API answers until it is translated: whole, or line by line. Everything else passes
// through, websockets too.
type answer struct {
	http.ResponseWriter
	translation
	head   bool         // only the head is asked for
	path   string       // that was asked for, with its escapes
	status int          // 0 before the API has said it
	held   bytes.Buffer // what is not translated yet
}

// failed reports whether the answer is an error. An unhealthy agent's state is none.
func (a *answer) failed() bool { return a.Header().Get(api.HeaderError) != "" }

// holds reports whether the answer must be complete before it is sent.
func (a *answer) holds() bool {
	return !a.head && (a.failed() || a.whole != nil && a.status == http.StatusOK)
}

// WriteHeader notes the status, and sends it unless the body is held back.
func (a *answer) WriteHeader(status int) {
	if a.status != 0 {
		return
	}
	a.status = status
	if a.failed() || a.whole != nil {
		a.Header().Del("Content-Length") // it is another body
	}
	if !a.holds() {
		a.ResponseWriter.WriteHeader(status)
	}
}

// Write takes a part of the body.
func (a *answer) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK) // unless it was said before
	switch {
	case a.holds():
		return a.held.Write(p)
	case a.line == nil:
		return a.ResponseWriter.Write(p)
	}
	a.held.Write(p)
	for {
		end := bytes.IndexByte(a.held.Bytes(), '\n')
		if end < 0 {
			return len(p), nil
		}
		line, err := a.line.json(a.held.Next(end + 1))
		if err != nil {
			return 0, err
		}
		if _, err := a.ResponseWriter.Write(append(line, '\n')); err != nil {
			return 0, err
		}
	}
}

// FlushError sends what is not held back.
func (a *answer) FlushError() error {
	if a.holds() {
		return nil
	}
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// finish sends what was held back, translated.
func (a *answer) finish() {
	if a.status == 0 || !a.holds() {
		return
	}
	data, kind := a.held.Bytes(), "application/json"
	if a.failed() {
		data = a.plainError(data)
		kind = "text/plain; charset=utf-8"
	} else {
		var err error
		if data, err = a.whole.json(data); err != nil {
			a.status, data, kind = http.StatusInternalServerError, []byte(err.Error()), "text/plain; charset=utf-8"
		}
	}
	h := a.Header()
	h.Set("Content-Type", kind)
	h.Set("Content-Length", strconv.Itoa(len(data)))
	a.ResponseWriter.WriteHeader(a.status)
	_, _ = a.ResponseWriter.Write(data) // the reader may be gone
}

// json is the translation as JSON.
func (t translator) json(data []byte) ([]byte, error) {
	v, err := t(data)
	if err == nil {
		data, err = json.Marshal(v)
	}
	if err != nil {
		return nil, fmt.Errorf("translate the answer for Nomad's clients: %w", err)
	}
	return data, nil
}

// plainError is an error as text: Nomad's clients show the body as it is.
func (a *answer) plainError(data []byte) []byte {
	var e api.Error
	if json.Unmarshal(data, &e) != nil {
		return data
	}
	if why := absent(a.path, e.Code); why != "" {
		return []byte(why)
	}
	return []byte(e.Error())
}
