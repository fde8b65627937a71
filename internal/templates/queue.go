package templates

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

const (
	maxRunning          = 3 // renderings at once
	maxRunningNamespace = 2 // of one namespace, so that it never blocks the others
)

// Owner is the job that a template belongs to.
type Owner struct{ Namespace, Job string }

// queue limits how many renderings run at once. Namespaces take turns, and so do the jobs of a namespace.
type queue struct {
	mu      sync.Mutex
	running int
	turns   uint64
	waiting []*waiter
	shares  map[Owner]*share // of jobs, and without Job of namespaces, while they run or wait
}

type share struct {
	users    int // renderings that run or wait
	running  int
	lastTurn uint64
}

type waiter struct {
	namespace, job *share
	admitted       chan struct{}
}

// enter waits for a turn. The caller must call leave after it.
func (q *queue) enter(ctx context.Context, o Owner) (leave func(), err error) {
	keys := []Owner{{Namespace: o.Namespace}, {Namespace: o.Namespace, Job: "/" + o.Job}}
	q.mu.Lock()
	w := &waiter{namespace: q.use(keys[0]), job: q.use(keys[1]), admitted: make(chan struct{})}
	q.waiting = append(q.waiting, w)
	q.admit()
	q.mu.Unlock()
	leave = func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if i := slices.Index(q.waiting, w); i >= 0 {
			q.waiting = slices.Delete(q.waiting, i, i+1)
		} else {
			q.count(w, -1)
		}
		for _, key := range keys {
			q.shares[key].users--
			if q.shares[key].users == 0 {
				delete(q.shares, key)
			}
		}
		q.admit()
	}
	select {
	case <-w.admitted:
		return leave, nil
	case <-ctx.Done():
		leave()
		return nil, context.Cause(ctx)
	}
}

func (q *queue) use(key Owner) *share {
	if q.shares == nil {
		q.shares = map[Owner]*share{}
	}
	if q.shares[key] == nil {
		q.shares[key] = &share{}
	}
	q.shares[key].users++
	return q.shares[key]
}

func (q *queue) count(w *waiter, n int) {
	q.running += n
	w.namespace.running += n
	w.job.running += n
}

// admit starts waiters while there is room.
func (q *queue) admit() {
	before := func(a, b *share) int {
		return cmp.Or(cmp.Compare(a.running, b.running), cmp.Compare(a.lastTurn, b.lastTurn))
	}
	for q.running < maxRunning && len(q.waiting) > 0 {
		next := slices.MinFunc(q.waiting, func(a, b *waiter) int {
			return cmp.Or(before(a.namespace, b.namespace), before(a.job, b.job))
		})
		if next.namespace.running >= maxRunningNamespace {
			return
		}
		q.waiting = slices.DeleteFunc(q.waiting, func(w *waiter) bool { return w == next })
		q.count(next, 1)
		q.turns++
		next.namespace.lastTurn = q.turns
		next.job.lastTurn = q.turns
		close(next.admitted)
	}
}

// size is the number of renderings that run.
func (q *queue) size() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running
}
