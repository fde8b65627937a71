package templates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/proc"
)

const (
	// maxDuration limits the time for one rendering, including reads. It excludes time in the queue and time in which
	// the worker is runnable: computation is limited by maxCPU, and waiting for a CPU is not the template's fault.
	maxDuration = 30 * time.Second
	// maxStarved limits the time for a rendering whose worker gets too little CPU time to reach maxCPU.
	maxStarved = 10 * time.Minute
	// slowRead is how long a rendering keeps its slot while waiting for a variable.
	slowRead = 250 * time.Millisecond
	// idleTimeout is how long an idle worker is kept for reuse.
	idleTimeout = 30 * time.Second
)

// Pool renders templates in workers: child processes with limited memory and CPU time that can open neither files nor
// connections. Workers are reused, but only within a namespace. The zero value is ready to use.
type Pool struct {
	queue queue

	mu   sync.Mutex
	idle []*process // oldest first
}

// Render is like Template.Render but runs in a worker. read must enforce its own timeout.
//
// A rendering that is waiting for a server does not block others: it releases its slot, and restarts once the variable
// has arrived. For that reason, read should cache the variables that it returns.
func (p *Pool) Render(ctx context.Context, o Owner, t Template, read Read) (Rendered, error) {
	for remaining := maxDuration; remaining > 0; {
		release, err := p.queue.acquire(ctx, o)
		if err != nil {
			return Rendered{}, err
		}
		start, s := time.Now(), &session{read: read}
		out, err := p.attempt(ctx, o.Namespace, t, s, remaining)
		release()
		s.reading.Wait()
		switch {
		case !s.interrupted:
			return out, err
		case s.readErr != nil:
			return Rendered{}, s.readErr
		}
		remaining -= time.Since(start)
	}
	return Rendered{}, ErrSlowReads
}

// ErrSlowReads is returned when a rendering runs out of time waiting for variables. Rendering again may succeed.
var ErrSlowReads = errors.New("timed out waiting for variables")

func timeoutError() error { return limitErrorf("rendering took more than %s", maxDuration) }

func (p *Pool) attempt(ctx context.Context, namespace string, t Template, s *session, limit time.Duration) (
	Rendered, error,
) {
	w, err := p.take(namespace)
	if err != nil {
		return Rendered{}, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	sample := func() proc.Sample { return proc.ReadSample(w.cmd.Process.Pid) }
	wg.Go(func() { cancel(awaitTimeout(ctx, limit, sample)) })
	cancelKill := context.AfterFunc(ctx, w.kill)
	m, err := w.exchange(t)
	for err == nil && m.Function != "" {
		m, err = w.exchange(s.respond(m))
	}
	if killed := !cancelKill(); killed || err != nil {
		err = w.stop()
		if killed {
			err = context.Cause(ctx)
		}
		return Rendered{}, err
	}
	p.put(w)
	switch {
	case m.Error == "":
		return m.Rendered, nil
	case m.Missing:
		return Rendered{}, &renderError{m.Error, ErrMissing}
	case s.interrupted:
		return Rendered{}, nil // Render retries
	}
	return Rendered{}, &renderError{m.Error, s.readErr}
}

// awaitTimeout blocks until a worker must be killed and returns the reason, or returns the error of ctx if it is done
// first.
func awaitTimeout(ctx context.Context, limit time.Duration, sample func() proc.Sample) error {
	const tick = time.Second
	for elapsed := time.Duration(0); elapsed < maxStarved; elapsed += tick {
		if err := pause.For(ctx, tick); err != nil {
			return err
		}
		if !sample().Runnable {
			limit -= tick
		}
		if limit <= 0 {
			return timeoutError()
		}
	}
	return fmt.Errorf("%w: the process is starved of CPU time", ErrWorker)
}

// session serves the reads of one attempt.
type session struct {
	read        Read
	reading     sync.WaitGroup
	interrupted bool  // a read took longer than slowRead
	readErr     error // error of the last read; if interrupted, valid only after reading.Wait
}

func (s *session) respond(m message) readResponse {
	var slow <-chan time.Time
	if strings.HasPrefix(m.Function, "variable") {
		slow = time.After(slowRead)
	}
	done := make(chan readResponse, 1)
	s.reading.Go(func() {
		v, err := s.read(m.Function, m.Args...)
		s.readErr = err
		done <- encodeResponse(v, err)
	})
	select {
	case resp := <-done:
		return resp
	case <-slow:
		s.interrupted = true
		return readResponse{Error: "interrupted"} // a template cannot catch an error
	}
}

// take returns an idle worker for the namespace, or starts a new one.
func (p *Pool) take(namespace string) (*process, error) {
	if w := p.remove(func(w *process) bool { return w.namespace == namespace }); w != nil {
		return w, nil
	}
	p.mu.Lock()
	full := len(p.idle)+p.queue.size() > maxRunning
	p.mu.Unlock()
	if full {
		p.retire(func(*process) bool { return true })
	}
	return startProcess(namespace)
}

func (p *Pool) put(w *process) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.expiry = time.AfterFunc(idleTimeout, func() { p.retire(func(idle *process) bool { return idle == w }) })
	p.idle = append(p.idle, w)
}

// remove removes the oldest matching worker from the idle list and returns it, or nil if none matches.
func (p *Pool) remove(match func(*process) bool) *process {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.idle, match)
	if i < 0 {
		return nil
	}
	w := p.idle[i]
	p.idle = slices.Delete(p.idle, i, i+1)
	w.expiry.Stop()
	return w
}

// retire stops the oldest matching idle worker, and reports whether there was one.
func (p *Pool) retire(match func(*process) bool) bool {
	w := p.remove(match)
	if w != nil {
		_ = w.stop() // an idle worker has no error to report
	}
	return w != nil
}

// Close stops the idle workers. The caller must first wait for all calls to Render to return.
func (p *Pool) Close() {
	for p.retire(func(*process) bool { return true }) {
	}
}
