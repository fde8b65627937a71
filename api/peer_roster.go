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

// fullPollPeriods is the average number of lease periods between full polls. Full polls find leftovers that no
// incremental response mentions, such as the directory of an allocation that was garbage-collected long ago.
const fullPollPeriods = 60

// Roster tracks the allocations that the servers have assigned to a node, and the state index of that assignment. While
// the assignment matches the servers' digest, polls are incremental. Otherwise, and periodically, the node sends a full
// poll that lists every allocation.
//
// The zero value is ready for an agent that has just started. A Roster is not safe for concurrent use.
type Roster struct {
	since        uint64                   // index of the last response; 0 forces a full poll
	nextFullPoll time.Time                // when the next periodic full poll is due
	assigned     map[string]assignedAlloc // allocations to run
	retired      map[string]struct{}      // allocations that responses mentioned but that must not run
	digest       state.Digest             // digest of assigned
}

// assignedAlloc is an allocation that the node was instructed to run.
type assignedAlloc struct {
	created  uint64 // Alloc.Told of its row
	terminal bool   // the node reported it terminal, but the responding server did not know yet
}

// ErrRoster means that the node's list of assigned allocations differs from the servers'. The next poll is a full poll.
var ErrRoster = errors.New("this node's assigned allocations differ from the servers' record")

// Reset clears the roster, so that the next poll is a full poll.
func (r *Roster) Reset() { *r = Roster{} }

// Recheck forces a full poll, but keeps the current assignment until then.
func (r *Roster) Recheck() { r.since = 0 }

// Ended records that an allocation is terminal and that the node's report is in the Raft log. The allocation is not
// restarted even if a lagging server still lists it.
func (r *Roster) Ended(id string) {
	if a, ok := r.assigned[id]; ok {
		a.terminal = true
		r.assigned[id] = a
	}
}

// RecheckBy schedules a full poll no later than t.
func (r *Roster) RecheckBy(t time.Time) {
	if t.Before(r.nextFullPoll) {
		r.nextFullPoll = t
	}
}

// Ask fills in req for the next poll. found yields the allocations on the node; nil means exactly the assigned ones.
func (r *Roster) Ask(req *PollRequest, found iter.Seq[string], now time.Time) {
	if r.since != 0 && (now.After(r.nextFullPoll) || found != nil && !r.matches(found)) {
		r.since = 0
	}
	req.Since = r.since
	req.Told = r.digest.Count
	req.Held = nil
	if r.since != 0 {
		return
	}
	if found == nil {
		found = r.Told()
	}
	for id := range found {
		req.Held = append(req.Held, HeldAlloc{ID: id, CreateIndex: r.assigned[id].created})
	}
}

// matches reports whether the node has every allocation that it should run, and none that the servers never mentioned.
func (r *Roster) matches(found iter.Seq[string]) bool {
	balance := 0
	for id := range found {
		a, assigned := r.assigned[id]
		if _, retired := r.retired[id]; !assigned && !retired {
			return false
		}
		if assigned && !a.terminal {
			balance++
		}
	}
	for _, a := range r.assigned {
		if !a.terminal {
			balance--
		}
	}
	return balance == 0
}

// Told yields the assigned allocations that no server has confirmed as terminal.
func (r *Roster) Told() iter.Seq[string] { return maps.Keys(r.assigned) }

// Count returns the number of assigned allocations.
func (r *Roster) Count() int { return len(r.assigned) }

// Has reports whether the allocation is assigned to the node.
func (r *Roster) Has(id string) bool {
	_, ok := r.assigned[id]
	return ok
}

// Hear applies a poll response to the roster and removes terminal allocations from the response. If it returns
// ErrRoster, the node should still act on the response, and the next poll is a full poll.
func (r *Roster) Hear(req *PollRequest, resp *PollResponse, now time.Time) error {
	if err := resp.validate(); err != nil {
		r.since = 0
		return err
	}
	if req.Since != r.since {
		return nil // the roster was reset during the poll, so a full poll follows
	}
	if resp.NodeStatus == "" { // the server knows neither the node nor its allocations
		r.since = 0
		return nil
	}
	if req.Since == 0 {
		r.applyFull(req, resp)
		period := max(resp.LeasePeriod, time.Second)
		r.nextFullPoll = now.Add(fullPollPeriods*period*3/4 + rand.N(fullPollPeriods*period/2))
	} else {
		r.applyIncremental(resp)
	}
	r.since = resp.Index
	if r.digest != resp.ToRun {
		r.since = 0
		if r.unfinished() == resp.ToRun {
			return nil // finished allocations were deleted before a response could list them as terminal
		}
		return fmt.Errorf("at index %d: %w: the node has %d, the servers have %d", resp.Index, ErrRoster,
			r.digest.Count,
			resp.ToRun.Count)
	}
	return nil
}

// unfinished returns the digest of the assigned allocations that the node has not reported as terminal.
func (r *Roster) unfinished() state.Digest {
	digest := r.digest
	for id, a := range r.assigned {
		if a.terminal {
			digest = digest.Without(id)
		}
	}
	return digest
}

// applyFull applies the response to a full poll.
func (r *Roster) applyFull(req *PollRequest, resp *PollResponse) {
	old := r.assigned
	r.assigned = make(map[string]assignedAlloc, len(resp.Keep))
	r.retired = map[string]struct{}{}
	r.digest = state.Digest{}
	created := make(map[string]uint64, len(req.Held))
	for _, h := range req.Held {
		created[h.ID] = h.CreateIndex
	}
	keep := resp.Keep[:0]
	for _, id := range resp.Keep {
		a := assignedAlloc{created: created[id], terminal: old[id].terminal}
		r.assign(id, a)
		if !a.terminal {
			keep = append(keep, id)
		}
	}
	resp.Keep = keep
	r.assignRuns(resp, old)
	r.retireStopped(resp)
}

// applyIncremental applies the response to an incremental poll.
func (r *Roster) applyIncremental(resp *PollResponse) {
	r.assignRuns(resp, r.assigned)
	r.retireStopped(resp)
}

func (r *Roster) assignRuns(resp *PollResponse, old map[string]assignedAlloc) {
	for i := range resp.Run {
		o := &resp.Run[i]
		ids, indexes := o.IDs[:0], o.Indexes[:0]
		for k, id := range o.IDs {
			a := assignedAlloc{created: o.Alloc.Told(), terminal: old[id].terminal}
			r.assign(id, a)
			if !a.terminal {
				ids = append(ids, id)
				indexes = append(indexes, o.Indexes[k])
			}
		}
		o.IDs, o.Indexes = ids, indexes
	}
}

func (r *Roster) retireStopped(resp *PollResponse) {
	for _, ids := range [][]string{resp.Stop, resp.Gone, resp.Over} {
		for _, id := range ids {
			if _, ok := r.assigned[id]; ok {
				delete(r.assigned, id)
				r.digest = r.digest.Without(id)
			}
			r.retired[id] = struct{}{}
		}
	}
}

func (r *Roster) assign(id string, a assignedAlloc) {
	if _, ok := r.assigned[id]; !ok {
		r.digest = r.digest.With(id)
	}
	r.assigned[id] = a
}

// validate returns an error if an order lacks its allocation or its indexes.
func (resp *PollResponse) validate() error {
	for _, o := range resp.Run {
		if !o.Alloc.Whole() || len(o.IDs) != len(o.Indexes) {
			return errors.New("a server sent a run order without its allocation or indexes")
		}
	}
	return nil
}
