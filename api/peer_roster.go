package api

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/drover-io/drover/state"
)

// allEvery is how many lease periods pass between two polls that name every allocation. These find leftovers that no
// answer mentions, such as the directory of an allocation whose row was removed long ago.
const allEvery = 60

// Roster is a node's side of its polls: what it was told of its allocations, and by which state. While that matches
// the servers' digest, a poll asks only for changes; otherwise, and now and then, it names every allocation. The zero
// value is for an agent that has just started. It is not safe for concurrent use.
type Roster struct {
	since uint64               // index of the last answer; 0: the next poll names every allocation
	again time.Time            // when the next poll names every allocation in any case
	told  map[string]toldAlloc // those to run
	done  map[string]struct{}  // mentioned by answers, but not to run
	sum   state.Digest         // of told
}

// toldAlloc is an allocation that a node was told to run.
type toldAlloc struct {
	created uint64 // Alloc.Told of its row
	ended   bool   // as the node reported; the server that answered did not know yet
}

// ErrRoster says that a node was told something else than the servers have for it. The next poll names every
// allocation.
var ErrRoster = errors.New("what this node was told is not what the servers have for it")

// Reset forgets everything, so that the next poll names every allocation.
func (r *Roster) Reset() { *r = Roster{} }

// Recheck makes the next poll name every allocation, and keeps what was told until then.
func (r *Roster) Recheck() { r.since = 0 }

// Ended notes that an allocation has ended and that the log has the node's report of it. A server that is behind may
// still order it to run: it is not started again.
func (r *Roster) Ended(id string) {
	if a, ok := r.told[id]; ok {
		a.ended = true
		r.told[id] = a
	}
}

// RecheckBy makes a poll at that time, or an earlier one, name every allocation.
func (r *Roster) RecheckBy(t time.Time) {
	if t.Before(r.again) {
		r.again = t
	}
}

// Ask fills in what a poll asks. found is what the node holds; nil means exactly what it was told to run.
func (r *Roster) Ask(req *PollRequest, found iter.Seq[string], now time.Time) {
	if r.since != 0 && (now.After(r.again) || found != nil && !r.matches(found)) {
		r.since = 0
	}
	req.Since = r.since
	req.Told = r.sum.Count
	req.Held = nil
	if r.since != 0 {
		return
	}
	if found == nil {
		found = r.Told()
	}
	for id := range found {
		req.Held = append(req.Held, HeldAlloc{ID: id, CreateIndex: r.told[id].created})
	}
}

// matches reports whether the node holds everything that it is to run, and nothing that no answer mentioned.
func (r *Roster) matches(found iter.Seq[string]) bool {
	there := 0
	for id := range found {
		a, told := r.told[id]
		if _, done := r.done[id]; !told && !done {
			return false
		}
		if told && !a.ended {
			there++
		}
	}
	for _, a := range r.told {
		if !a.ended {
			there--
		}
	}
	return there == 0
}

// Told yields the allocations that the node was told to run and whose end no server has confirmed.
func (r *Roster) Told() iter.Seq[string] { return maps.Keys(r.told) }

// Count is the number of Told.
func (r *Roster) Count() int { return len(r.told) }

// Has reports whether the node was told to run the allocation.
func (r *Roster) Has(id string) bool {
	_, ok := r.told[id]
	return ok
}

// Hear takes in an answer that the node will follow, and removes ended allocations from it. After ErrRoster the node
// follows it all the same, and the next poll names every allocation.
func (r *Roster) Hear(req *PollRequest, resp *PollResponse, now time.Time) error {
	if err := resp.whole(); err != nil {
		r.since = 0
		return err
	}
	if req.Since != r.since {
		return nil // it was reset meanwhile: the next poll names every allocation
	}
	if resp.NodeStatus == "" { // the server does not know the node, nor its allocations
		r.since = 0
		return nil
	}
	if req.Since == 0 {
		r.hearAll(req, resp)
		period := max(resp.LeasePeriod, time.Second)
		r.again = now.Add(allEvery*period*3/4 + rand.N(allEvery*period/2))
	} else {
		r.hearSome(resp)
	}
	r.since = resp.Index
	if r.sum != resp.ToRun {
		r.since = 0
		return fmt.Errorf("at index %d: %w: told of %d, they have %d", resp.Index, ErrRoster, r.sum.Count,
			resp.ToRun.Count)
	}
	return nil
}

// hearAll takes in an answer to a poll that named every allocation.
func (r *Roster) hearAll(req *PollRequest, resp *PollResponse) {
	old := r.told
	r.told = make(map[string]toldAlloc, len(resp.Keep))
	r.done = map[string]struct{}{}
	r.sum = state.Digest{}
	created := make(map[string]uint64, len(req.Held))
	for _, h := range req.Held {
		created[h.ID] = h.CreateIndex
	}
	keep := resp.Keep[:0]
	for _, id := range resp.Keep {
		a := toldAlloc{created: created[id], ended: old[id].ended}
		r.tell(id, a)
		if !a.ended {
			keep = append(keep, id)
		}
	}
	resp.Keep = keep
	r.tellRuns(resp, old)
	r.tellRest(resp)
}

// hearSome takes in an answer with changes.
func (r *Roster) hearSome(resp *PollResponse) {
	r.tellRuns(resp, r.told)
	r.tellRest(resp)
}

func (r *Roster) tellRuns(resp *PollResponse, old map[string]toldAlloc) {
	for i := range resp.Run {
		o := &resp.Run[i]
		ids, indexes := o.IDs[:0], o.Indexes[:0]
		for k, id := range o.IDs {
			a := toldAlloc{created: o.Alloc.Told(), ended: old[id].ended}
			r.tell(id, a)
			if !a.ended {
				ids = append(ids, id)
				indexes = append(indexes, o.Indexes[k])
			}
		}
		o.IDs, o.Indexes = ids, indexes
	}
}

func (r *Roster) tellRest(resp *PollResponse) {
	for _, ids := range [][]string{resp.Stop, resp.Gone, resp.Over} {
		for _, id := range ids {
			if _, ok := r.told[id]; ok {
				delete(r.told, id)
				r.sum = r.sum.Without(id)
			}
			r.done[id] = struct{}{}
		}
	}
}

func (r *Roster) tell(id string, a toldAlloc) {
	if _, ok := r.told[id]; !ok {
		r.sum = r.sum.With(id)
	}
	r.told[id] = a
}

// whole reports what an order lacks.
func (resp *PollResponse) whole() error {
	for _, o := range resp.Run {
		if !o.Alloc.Whole() || len(o.IDs) != len(o.Indexes) {
			return errors.New("a server sent an order without its row or its indexes")
		}
	}
	return nil
}
