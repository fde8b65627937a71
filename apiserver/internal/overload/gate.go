package overload

import (
	"container/list"
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Class is the priority of a request.
type Class int

// Classes, from the highest priority to the lowest.
const (
	Reports Class = iota
	Writes
	Lists
	ForwardedLists
	connections
	lateConnections
	classes
)

const (
	// A sender may queue more than maxQueued requests only during the first burstPeriod of its queue.
	maxQueued   = 128
	burstPeriod = time.Second

	// maxForwardedLists is too few to fill a queue of the leader, even when slow requests double it.
	maxForwardedLists = maxQueued / 4

	// While a higher class has a queue, a slot stays unused for yieldFactor times as long as it was held.
	yieldFactor = 3
	maxYield    = 500 * time.Millisecond

	// A request that holds its slot for slowAfter adds a slot for other senders, up to twice the size of the class.
	slowAfter = 250 * time.Millisecond

	// Beyond a burst and a rate per second, each core starts one connection per handshakeTime, about its CPU time.
	unpacedBurst, unpacedRate = 48, 20
	handshakeTime             = time.Millisecond
)

// ErrTimeout means that no slot became free in time.
var ErrTimeout = errors.New("no slot became free in time")

// Gate holds the slots and queues of all classes. It is safe for concurrent use.
type Gate struct {
	mu      sync.Mutex
	classes [classes]class

	unpaced    *rate.Limiter
	handshakes chan struct{} // a semaphore with one slot for each core
}

type class struct {
	size, used, slow int // numbers of slots
	slowBySender     map[string]int

	queues map[string]*queue // by sender; none is empty
	turns  list.List         // of *queue, the next one first
}

type queue struct {
	sender  string
	since   time.Time
	waiters list.List // of chan struct{}, which is closed to pass a slot
	turn    *list.Element
}

// NewGate returns a gate with the given number of slots for each class.
func NewGate(reports, writes, lists int) *Gate {
	g := &Gate{
		unpaced:    rate.NewLimiter(unpacedRate, unpacedBurst),
		handshakes: make(chan struct{}, runtime.GOMAXPROCS(0)),
	}
	sizes := [classes]int{
		Reports: reports, Writes: writes, Lists: lists, ForwardedLists: maxForwardedLists,
		connections: 1, lateConnections: 2,
	}
	for c, slots := range sizes {
		g.classes[c] = class{size: slots, slowBySender: map[string]int{}, queues: map[string]*queue{}}
	}
	return g
}

// Full reports whether further requests of a sender should be rejected.
func (g *Gate) Full(c Class, sender string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := g.classes[c].queues[sender]
	return q != nil && q.waiters.Len() >= maxQueued && time.Since(q.since) > burstPeriod
}

// Enter waits for a slot. The caller must call leave exactly once.
func (g *Gate) Enter(ctx context.Context, c Class, sender string, wait time.Duration) (leave func(), err error) {
	if err := g.await(ctx, c, sender, wait); err != nil {
		return nil, err
	}

	entered := time.Now()
	slow := time.AfterFunc(slowAfter, func() { g.countSlow(c, sender, 1) })
	return func() {
		if !slow.Stop() {
			g.countSlow(c, sender, -1)
		}
		g.leave(c, time.Since(entered))
	}, nil
}

// countSlow changes the number of a sender's slow requests. A decrement may arrive just before its increment.
func (g *Gate) countSlow(c Class, sender string, delta int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	cl := &g.classes[c]
	cl.slow += delta
	if cl.slowBySender[sender] += delta; cl.slowBySender[sender] == 0 {
		delete(cl.slowBySender, sender)
	}
	cl.fillSlots()
}

// AdmitConnection delays a new connection, so that only one starts in each interval while requests are queued.
// Otherwise clients that dial whenever a response is late would keep the server busy with TLS handshakes. After wait, a
// connection moves to a queue with twice the rate, where it waits for at most as long again.
func (g *Gate) AdmitConnection(ctx context.Context, sender string, interval, wait time.Duration) {
	for _, c := range []Class{connections, lateConnections} {
		if g.await(ctx, c, sender, wait) == nil {
			g.leave(c, interval/yieldFactor)
			break
		}
	}

	if !g.unpaced.Allow() {
		g.paceHandshake(ctx, interval)
	}
}

// paceHandshake spreads out connections that arrive, or time out, together. Raft's heartbeats would otherwise wait in
// the scheduler's run queue until all their handshakes are done. A late timer shows that the CPU is busy, and delays
// the next connection by up to maxPause.
func (g *Gate) paceHandshake(ctx context.Context, maxPause time.Duration) {
	select {
	case g.handshakes <- struct{}{}:
	case <-ctx.Done():
		return
	}

	due := time.Now().Add(handshakeTime)
	time.AfterFunc(handshakeTime, func() {
		time.Sleep(min(yieldFactor*time.Since(due), maxPause))
		<-g.handshakes
	})
}

// await takes a slot.
func (g *Gate) await(ctx context.Context, c Class, sender string, wait time.Duration) (err error) {
	q, waiter := g.takeOrQueue(c, sender)
	if waiter == nil {
		return nil
	}

	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-waiter.Value.(chan struct{}):
		return nil
	case <-timer.C:
		err = ErrTimeout
	case <-ctx.Done():
		err = context.Cause(ctx)
	}

	g.abandon(c, q, waiter)
	return err
}

// takeOrQueue returns nil if it has taken a free slot.
func (g *Gate) takeOrQueue(c Class, sender string) (*queue, *list.Element) {
	g.mu.Lock()
	defer g.mu.Unlock()
	cl := &g.classes[c]
	if cl.admits(sender) {
		cl.used++
		return nil, nil
	}

	q := cl.queues[sender]
	if q == nil {
		q = &queue{sender: sender, since: time.Now()}
		cl.queues[sender], q.turn = q, cl.turns.PushBack(q)
	}
	return q, q.waiters.PushBack(make(chan struct{}))
}

func (g *Gate) abandon(c Class, q *queue, waiter *list.Element) {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-waiter.Value.(chan struct{}): // it has just received a slot
		g.classes[c].passSlot()
	default:
		g.classes[c].dequeue(q, waiter)
	}
}

func (g *Gate) leave(c Class, held time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.queuedAbove(c) {
		g.classes[c].passSlot()
		return
	}

	time.AfterFunc(min(yieldFactor*held, maxYield), func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.classes[c].passSlot()
	})
}

func (g *Gate) queuedAbove(c Class) bool {
	for higher := range c {
		if len(g.classes[higher].queues) > 0 {
			return true
		}
	}
	return false
}

// limit returns the number of slots, including those that slow requests add.
func (cl *class) limit() int { return cl.size + min(cl.slow, cl.size) }

func (cl *class) admits(sender string) bool {
	if cl.slowBySender[sender] > 0 {
		return cl.used < cl.size
	}
	return cl.used < cl.limit()
}

// passSlot gives a slot to a waiting request, or frees it.
func (cl *class) passSlot() {
	cl.used--
	cl.fillSlots()
}

// fillSlots gives each free slot to the oldest request of the next sender that may use it.
func (cl *class) fillSlots() {
	for next := cl.turns.Front(); next != nil && cl.used < cl.limit(); {
		q := next.Value.(*queue)
		if !cl.admits(q.sender) {
			next = next.Next()
			continue
		}

		cl.used++
		cl.turns.MoveToBack(next)
		waiter := q.waiters.Front()
		cl.dequeue(q, waiter)
		close(waiter.Value.(chan struct{}))
		next = cl.turns.Front()
	}
}

func (cl *class) dequeue(q *queue, waiter *list.Element) {
	q.waiters.Remove(waiter)
	if q.waiters.Len() == 0 {
		cl.turns.Remove(q.turn)
		delete(cl.queues, q.sender)
	}
}
