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
	"github.com/drover-io/drover/internal/procstate"
)

const (
	// maxDuration bounds a rendering with its reads, without the time in the queue, and without that in which the
	// worker computes or waits for a CPU: maxCPU bounds the former, and the latter is not the template's fault.
	maxDuration = 30 * time.Second
	// maxStarved bounds a rendering whose worker gets too little CPU time to reach maxCPU.
	maxStarved = 10 * time.Minute
	// slowRead is how long a rendering keeps its turn while it waits for a variable.
	slowRead = 250 * time.Millisecond
	// keepIdle is how long a worker waits for the next template.
	keepIdle = 30 * time.Second
)

// Pool renders templates in workers: child processes with limited memory and CPU time that can open neither files nor
// connections. Workers are reused, but only within a namespace. The zero value is ready to use.
type Pool struct {
	queue queue

	mu   sync.Mutex
	idle []*process // the oldest first
}

// Render is Template.Render in a worker. read must bound its own time.
//
// A rendering that waits for a server does not hold up others: it gives up its turn, and starts again when the
// variable has arrived. So read should keep the variables that it has returned.
func (p *Pool) Render(ctx context.Context, o Owner, t Template, read Read) (Rendered, error) {
	for left := maxDuration; left > 0; {
		leave, err := p.queue.enter(ctx, o)
		if err != nil {
			return Rendered{}, err
		}
		began, s := time.Now(), &session{read: read}
		out, err := p.attempt(ctx, o.Namespace, t, s, left)
		leave()
		s.reading.Wait()
		switch {
		case !s.interrupted:
			return out, err
		case s.readErr != nil:
			return Rendered{}, s.readErr
		}
		left -= time.Since(began)
	}
	return Rendered{}, ErrSlowReads
}

// ErrSlowReads says that a rendering spent its time waiting for variables. Rendering again may succeed.
var ErrSlowReads = errors.New("its variables arrive too slowly")

func tooLong() error { return boundf("rendering it takes more than %s", maxDuration) }

func (p *Pool) attempt(ctx context.Context, namespace string, t Template, s *session, limit time.Duration) (
	Rendered, error,
) {
	w, err := p.take(namespace)
	if err != nil {
		return Rendered{}, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	sample := func() procstate.Sample { return procstate.Of(w.cmd.Process.Pid) }
	watching.Go(func() { cancel(expire(ctx, limit, sample)) })
	spare := context.AfterFunc(ctx, w.kill)
	m, err := w.exchange(t)
	for err == nil && m.Function != "" {
		m, err = w.exchange(s.answer(m))
	}
	if killed := !spare(); killed || err != nil {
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
		return Rendered{}, &failure{m.Error, ErrMissing}
	case s.interrupted:
		return Rendered{}, nil // Render starts again
	}
	return Rendered{}, &failure{m.Error, s.readErr}
}

// expire returns the reason to kill a worker once there is one, or ctx's error.
func expire(ctx context.Context, limit time.Duration, sample func() procstate.Sample) error {
	const tick = time.Second
	for all := time.Duration(0); all < maxStarved; all += tick {
		if err := pause.For(ctx, tick); err != nil {
			return err
		}
		if !sample().Runnable {
			limit -= tick
		}
		if limit <= 0 {
			return tooLong()
		}
	}
	return fmt.Errorf("%w: it gets too little CPU time", ErrWorker)
}

// session answers the reads of one attempt.
type session struct {
	read        Read
	reading     sync.WaitGroup
	interrupted bool  // a read took longer than slowRead
	readErr     error // of the last read; once interrupted, valid only after reading.Wait
}

func (s *session) answer(m message) answer {
	var slow <-chan time.Time
	if strings.HasPrefix(m.Function, "variable") {
		slow = time.After(slowRead)
	}
	done := make(chan answer, 1)
	s.reading.Go(func() {
		v, err := s.read(m.Function, m.Args...)
		s.readErr = err
		done <- encodeAnswer(v, err)
	})
	select {
	case a := <-done:
		return a
	case <-slow:
		s.interrupted = true
		return answer{Error: "interrupted"} // a template cannot catch an error
	}
}

// take returns an idle worker of the namespace, or a new one.
func (p *Pool) take(namespace string) (*process, error) {
	if w := p.remove(func(w *process) bool { return w.namespace == namespace }); w != nil {
		return w, nil
	}
	p.mu.Lock()
	crowded := len(p.idle)+p.queue.size() > maxRunning
	p.mu.Unlock()
	if crowded {
		p.retire(func(*process) bool { return true })
	}
	return startProcess(namespace)
}

func (p *Pool) put(w *process) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.expiry = time.AfterFunc(keepIdle, func() { p.retire(func(idle *process) bool { return idle == w }) })
	p.idle = append(p.idle, w)
}

// remove takes the oldest matching worker out of the idle ones. It returns nil if there is none.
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
		_ = w.stop() // it was idle
	}
	return w != nil
}

// Close stops the idle workers. The caller must wait for its renderings first.
func (p *Pool) Close() {
	for p.retire(func(*process) bool { return true }) {
	}
}
