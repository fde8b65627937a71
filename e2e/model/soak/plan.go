package soak

import (
	"math/rand/v2"
	"slices"
	"time"
)

const (
	operationsPerRound = 5
	operationGap       = 4 * time.Second  // maximum pause before an operation
	faultWindow        = 10 * time.Second // period in which the faults of a round start
	faultLength        = 12 * time.Second // maximum duration, unless Options.LongFaults is set
	siteFaultLength    = 20 * time.Second // long enough for the cluster to react
	longFaultLength    = 6 * time.Minute  // long enough for a disconnected node's allocations to be replaced
)

// plan describes one round. It depends only on the seed. Each step has its own generator, so that the numbers drawn by
// one step do not affect the next.
type plan struct {
	operations []plannedOperation
	faults     []plannedFault
	load       *rand.Rand // varies the load on autoscaledJob
	outage     *rand.Rand // nil unless the round ends with detectOutage
	replace    *rand.Rand // nil unless a machine is replaced after the round
}

type plannedOperation struct {
	after time.Duration // delay after the previous operation
	run   operation
	rand  *rand.Rand
}

type plannedFault struct {
	from, to time.Duration // offsets from the start of the round
	inject   fault
	rand     *rand.Rand
}

// planner plans rounds.
type planner struct {
	rand       *rand.Rand
	longFaults bool
	operations deck[operation]
	faults     deck[fault]
	siteFaults deck[fault] // empty without sites
	counts     deck[int]   // faults per round; with none, the budget applies to all allocations
	outages    deck[bool]
	replacing  *rand.Rand
	replaces   deck[bool]
}

func newPlanner(o Options) *planner {
	p := &planner{rand: rand.New(rand.NewPCG(o.Seed, 0)), longFaults: o.LongFaults,
		operations: deck[operation]{all: operations()}, faults: deck[fault]{all: faults()},
		counts:    deck[int]{all: []int{0, 1, 2, 3, 4}},
		outages:   deck[bool]{all: []bool{true, false, false, false, false}},
		replacing: rand.New(rand.NewPCG(o.Seed, 1)),
		replaces:  deck[bool]{all: []bool{true, false, false, false, false}}}
	if o.Sites != nil {
		p.siteFaults.all = siteFaults()
	}
	return p
}

func (p *planner) next() plan {
	var out plan
	r := p.rand
	fork := func() *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), 0)) }
	for range operationsPerRound {
		out.operations = append(out.operations, plannedOperation{upTo(r, operationGap), p.operations.draw(r), fork()})
	}
	for range p.counts.draw(r) {
		from := upTo(r, faultWindow)
		length := upTo(r, faultLength)
		long := upTo(r, longFaultLength)
		if r.IntN(10) == 0 && p.longFaults {
			length = long
		}
		out.faults = append(out.faults, plannedFault{from, from + length, p.faults.draw(r), fork()})
	}
	if len(out.faults) > 0 && p.siteFaults.all != nil {
		from := upTo(r, faultWindow)
		out.faults = append(out.faults, plannedFault{from, from + siteFaultLength, p.siteFaults.draw(r), fork()})
	}
	out.load = fork()
	if p.outages.draw(r) {
		out.outage = fork()
	}
	if p.replaces.draw(p.replacing) {
		out.replace = rand.New(rand.NewPCG(p.replacing.Uint64(), 0))
	}
	return out
}

// deck draws without replacement and starts over when it is empty, so that a short run already includes every item.
type deck[T any] struct{ all, left []T }

func (d *deck[T]) draw(r *rand.Rand) T {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.all)
	}
	i := r.IntN(len(d.left))
	item := d.left[i]
	d.left = slices.Delete(d.left, i, i+1)
	return item
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// upTo returns a random duration below limit. It favors short durations, which make steps overlap.
func upTo(r *rand.Rand, limit time.Duration) time.Duration {
	d := time.Duration(r.Int64N(int64(limit)))
	if r.IntN(4) == 0 {
		d /= 10
	}
	return d
}
