package templates

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

const (
	maxRunning          = 3 // concurrent renderings
	maxRunningNamespace = 2 // per namespace, so that one namespace cannot block the others
)

// Owner is the job that a template belongs to.
type Owner struct{ Namespace, Job string }

// queue limits the number of concurrent renderings. It is fair between namespaces, and between the jobs of a namespace.
type queue struct {
	mu         sync.Mutex
	running    int
	admissions uint64
	waiting    []*waiter
	shares     map[Owner]*share // active jobs and namespaces; a namespace's key has an empty Job
}

type share struct {
	users         int // running and waiting renderings
	running       int
	lastAdmission uint64
}

type waiter struct {
	namespace, job *share
	admitted       chan struct{}
}

// acquire waits for a slot. The caller must call release when it is done.
func (q *queue) acquire(ctx context.Context, o Owner) (release func(), err error) {
	keys := []Owner{{Namespace: o.Namespace}, {Namespace: o.Namespace, Job: "/" + o.Job}}
	q.mu.Lock()
	w := &waiter{namespace: q.use(keys[0]), job: q.use(keys[1]), admitted: make(chan struct{})}
	q.waiting = append(q.waiting, w)
	q.admit()
	q.mu.Unlock()
	release = func() {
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
		return release, nil
	case <-ctx.Done():
		release()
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

// admit starts waiters while slots are free.
func (q *queue) admit() {
	compare := func(a, b *share) int {
		return cmp.Or(cmp.Compare(a.running, b.running), cmp.Compare(a.lastAdmission, b.lastAdmission))
	}
	for q.running < maxRunning && len(q.waiting) > 0 {
		next := slices.MinFunc(q.waiting, func(a, b *waiter) int {
			return cmp.Or(compare(a.namespace, b.namespace), compare(a.job, b.job))
		})
		if next.namespace.running >= maxRunningNamespace {
			return
		}
		q.waiting = slices.DeleteFunc(q.waiting, func(w *waiter) bool { return w == next })
		q.count(next, 1)
		q.admissions++
		next.namespace.lastAdmission = q.admissions
		next.job.lastAdmission = q.admissions
		close(next.admitted)
	}
}

// size returns the number of running renderings.
func (q *queue) size() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running
}
