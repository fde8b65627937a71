package rest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/drover-io/drover/backup/store"
)

const (
	// stallTimeout limits the time for which a request may make no progress.
	stallTimeout = 5 * time.Minute
	// A request may fail for a temporary reason until it has had minAttempts and retryPeriod has passed.
	minAttempts = 3
	retryPeriod = 20 * time.Second

	// maxTracked limits the failing requests of a client. restic has a few at most.
	maxTracked = 100
)

// failure is a request that the store keeps failing.
type failure struct {
	err      error
	since    time.Time
	attempts int
}

// record notes the result of a request, and gives up if another attempt is pointless.
func (h *Handler) record(r *request, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	key := r.Method + " " + r.name
	if statusOf(err) != http.StatusBadGateway {
		delete(h.failures, key)
		return
	}
	if r.Context().Err() != nil {
		return
	}

	f, repeated := h.failures[key]
	if !repeated {
		f.since = time.Now()
	}
	f.err, f.attempts = err, f.attempts+1
	h.failures[key] = f

	temporary := errors.Is(err, store.ErrUnreachable) || errors.Is(err, store.ErrThrottled)
	exhausted := f.attempts >= minAttempts && time.Since(f.since) >= retryPeriod
	if !temporary || exhausted || len(h.failures) > maxTracked {
		h.giveUp(err)
	}
}

func (h *Handler) stalled(request context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if request.Err() == nil {
		h.giveUp(fmt.Errorf("%w: a transfer with %s has stalled for %s", store.ErrUnreachable, h.cfg.Store,
			stallTimeout))
	}
}

// giveUp ends the operation. The caller holds mu.
func (h *Handler) giveUp(err error) {
	if h.fatal == nil {
		h.fatal = err
	}
	h.cancel(err)
}

// Finish ends all requests. It returns err, the result of the operation, or the error of the store if that has made the
// operation fail.
func (h *Handler) Finish(err error) error {
	h.cancel(nil)
	h.mu.Lock()
	defer h.mu.Unlock()

	cause := h.fatal
	for _, f := range h.failures {
		if cause == nil {
			cause = f.err
		}
	}
	if err != nil && cause != nil {
		return cause
	}
	return err
}
