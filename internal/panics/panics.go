package panics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"maps"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// logInterval is the minimum time between two log entries for one handler. A client that can cause a panic can usually
// repeat it.
const logInterval = 10 * time.Second

// API is the name of the handler for API requests, on every listener.
const API = "api"

// ErrPanic is wrapped by the errors that Do returns after a panic.
var ErrPanic = errors.New("internal error")

// Recorder logs and counts panics by handler. A nil *Recorder recovers without doing either.
type Recorder struct {
	log func(msg string, args ...any)

	mu     sync.Mutex
	counts map[string]uint64
	logged map[string]time.Time
}

// NewRecorder returns a recorder that calls log with a message and key-value pairs. The counts of the given handlers
// start at 0, so that monitoring sees their first increase.
func NewRecorder(log func(msg string, args ...any), handlers ...string) *Recorder {
	r := &Recorder{log: log, counts: map[string]uint64{}, logged: map[string]time.Time{}}
	for _, handler := range handlers {
		r.counts[handler] = 0
	}
	return r
}

type contextKey struct{}

// NewContext returns a context that carries r, for the goroutines that a handler starts.
func NewContext(ctx context.Context, r *Recorder) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// FromContext returns the recorder of a context, or one that logs to standard error.
func FromContext(ctx context.Context) *Recorder {
	if r, ok := ctx.Value(contextKey{}).(*Recorder); ok {
		return r
	}
	return NewRecorder(slog.Error)
}

// Recover stops a panic and records it. It must be deferred directly.
func (r *Recorder) Recover(handler string) {
	if p := recover(); p != nil {
		r.Record(handler, p)
	}
}

// Do returns the result of f, or an error that wraps ErrPanic if f panics.
func (r *Recorder) Do(handler string, f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			r.Record(handler, p)
			err = fmt.Errorf("%w in the %s handler", ErrPanic, handler)
		}
	}()
	return f()
}

// Handler records the panics of an HTTP handler. The response is aborted, because a part of it may have been sent.
func (r *Recorder) Handler(handler string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		defer func() {
			p := recover()
			if p == nil {
				return
			}
			if p != http.ErrAbortHandler { // net/http also compares by identity
				r.Record(handler, p)
			}
			panic(http.ErrAbortHandler)
		}()
		next.ServeHTTP(w, req)
	})
}

// ServerLog returns the ErrorLog for an http.Server. It records the panics that the server recovers from outside the
// handler, as in a TLS handshake, and writes all other entries to w.
func (r *Recorder) ServerLog(handler string, w io.Writer) *log.Logger {
	return log.New(serverLog{r, handler, w}, "", 0)
}

type serverLog struct {
	recorder *Recorder
	handler  string
	other    io.Writer
}

// Write handles one log entry.
func (l serverLog) Write(entry []byte) (int, error) {
	first, _, _ := strings.Cut(string(entry), "\n")
	if !strings.HasPrefix(first, "http: panic serving") {
		return l.other.Write(entry)
	}
	l.recorder.Record(l.handler, first) // the panicking stack is still intact here
	return len(entry), nil
}

// Record counts a recovered panic and logs it with the current stack. args are additional key-value pairs for the log.
func (r *Recorder) Record(handler string, value any, args ...any) {
	if r == nil {
		return
	}
	r.mu.Lock()
	r.counts[handler]++
	count := r.counts[handler]
	due := time.Since(r.logged[handler]) >= logInterval
	if due {
		r.logged[handler] = time.Now()
	}
	r.mu.Unlock()
	if due {
		r.log("panic in a handler", append(args, "handler", handler, "count", count, "panic", value,
			"stack", string(debug.Stack()))...)
	}
}

// Counts returns the number of panics so far, by handler.
func (r *Recorder) Counts() map[string]uint64 {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.counts)
}

// Wait waits for wg unless the caller is panicking. It must be deferred directly.
//
// A deferred wg.Wait holds up a panic for as long as the goroutines run. The process would then continue without the
// caller's loop, and report nothing.
func Wait(wg *sync.WaitGroup) {
	if p := recover(); p != nil {
		panic(p) // the trace includes the original stack
	}
	wg.Wait()
}
