package state

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
)

// Entry is a command of the Raft log. Commands that follow each other may share an entry of the log: then they have its
// index.
type Entry struct {
	Index uint64
	Term  uint64
	Data  []byte // an encoded command
}

// ShareKey names what a command changes when, in a cluster of a level, it may share an entry of the log with commands
// of other names; "" when it needs an index of its own. What a plan was made for, and what a user has seen, is told by
// index: of one job two registrations must not have the same.
func ShareKey(cmd Command, level int) string {
	_, cmd = apart(cmd)
	if c, ok := cmd.(RegisterJob); ok && c.Job != nil && level >= 2 {
		return rowKey(c.Job.Namespace, c.Job.ID)
	}
	return ""
}

// Store holds the current Snapshot and swaps it for the next. Snapshot, Watch and Wait may be called from any
// goroutine; Apply, ApplyCommand and Restore are for the finite state machine, one goroutine at a time (a lock keeps
// mistakes harmless).
type Store struct {
	writing sync.Mutex
	current atomic.Pointer[Snapshot]
	watches watchers
	events  eventLog
	witness func([]Deed)
}

// NewStore returns an empty store at level 1.
func NewStore() *Store {
	s := &Store{}
	s.watches.byKey = map[Key]map[*Watch]struct{}{}
	s.current.Store(newSnapshot())
	return s
}

// Witness has what users did told to see, in the order of the log and before anybody learns the results. Call it before
// the first entry is applied.
func (s *Store) Witness(see func([]Deed)) { s.witness = see }

// Snapshot returns the current state. It is an atomic load.
func (s *Store) Snapshot() *Snapshot { return s.current.Load() }

// Apply decodes one Raft entry, applies it and returns the command's result, or an error that says why nothing was
// changed. The index advances in both cases. ErrOutgrown means that this server cannot go on.
func (s *Store) Apply(index, term uint64, data []byte) any {
	return s.ApplyAll([]Entry{{Index: index, Term: term, Data: data}})[0]
}

// ApplyAll applies entries in their order and returns their results. Nobody sees the state between two commands of one
// index.
func (s *Store) ApplyAll(entries []Entry) []any {
	s.writing.Lock()
	defer s.writing.Unlock()
	results := make([]any, 0, len(entries))
	for len(entries) > 0 {
		n := 1
		for n < len(entries) && entries[n].Index == entries[0].Index {
			n++
		}
		steps, answers := s.Snapshot().applyTogether(entries[:n])
		s.publish(steps)
		results, entries = append(results, answers...), entries[n:]
	}
	return results
}

// ApplyCommand is Apply without decoding, for tests and simulations. The store keeps what cmd refers to: do not change
// it afterwards.
func (s *Store) ApplyCommand(index, term uint64, cmd Command) any {
	s.writing.Lock()
	defer s.writing.Unlock()
	done, result := s.Snapshot().apply(index, term, cmd)
	s.publish([]step{done})
	return result
}

// With returns the snapshot that applying cmd would lead to, and the command's result. The receiver does not change;
// nothing is stored. It is how a dry run looks ahead.
func (s *Snapshot) With(index, term uint64, cmd Command) (*Snapshot, any) {
	branch := s.clone()
	branch.branchOff()
	done, result := branch.apply(index, term, cmd)
	return done.next, result
}

// step is what one command led to.
type step struct {
	prev, next *Snapshot
	changes    changes
	deed       *Deed // nil for what no user sent
}

// apply is the whole of the finite state machine: a function of a snapshot and an entry.
func (s *Snapshot) apply(index, term uint64, cmd Command) (step, any) {
	t := &tx{next: s.clone(), index: index, term: term}
	t.next.index = index
	result, err := t.run(cmd)
	deed := t.deed(cmd, err)
	if err != nil {
		return step{prev: s, next: s.at(index), deed: deed}, err
	}
	t.changes.orders = func(nodeID string) bool { return t.next.OrdersOf(nodeID).At == index }
	if s.meta.announced() != t.next.meta.announced() {
		t.changes.rows = append(t.changes.rows, rowName{TopicCluster, ""})
	}
	return step{prev: s, next: t.next, changes: t.changes, deed: deed}, result
}

// applyTogether applies the commands of one index.
func (s *Snapshot) applyTogether(entries []Entry) (steps []step, results []any) {
	next := s
	for _, e := range entries {
		var done step
		var result any
		if cmd, err := Decode(e.Data); err != nil {
			done = step{prev: next, next: next.at(e.Index)}
			result = fmt.Errorf("decode entry %d: %w", e.Index, err)
		} else {
			done, result = next.apply(e.Index, e.Term, cmd)
		}
		next = done.next
		steps = append(steps, done)
		results = append(results, result)
	}
	return steps, results
}

// at returns the same state at a later index: an entry was read and changed nothing.
func (s *Snapshot) at(index uint64) *Snapshot {
	next := s.clone()
	next.index = index
	return next
}

// publish makes the last step the current state.
func (s *Store) publish(steps []step) {
	s.current.Store(steps[len(steps)-1].next)
	s.events.record(steps)
	var deeds []Deed
	for i := range steps {
		s.watches.wake(&steps[i].changes)
		if steps[i].deed != nil {
			deeds = append(deeds, *steps[i].deed)
		}
	}
	if len(deeds) > 0 && s.witness != nil {
		s.witness(deeds)
	}
}

// Restore replaces the whole state by what Save wrote, or leaves it as it is and says why.
func (s *Store) Restore(r io.Reader) error {
	next, err := readSnapshot(r)
	if err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	// An operator's restore may take the index back: what was seen of the state before must not look up to date.
	next.settleDirty(max(next.index, s.Snapshot().index+1))
	s.events.restart(s.current.Swap(next), next)
	s.watches.wakeAll()
	return nil
}

// Wait returns the first snapshot at or after index, or the context's error.
func (s *Store) Wait(ctx context.Context, index uint64) (*Snapshot, error) {
	for {
		if snap := s.Snapshot(); snap.index >= index {
			return snap, nil
		}
		w := s.Watch(KeyIndex())
		if snap := s.Snapshot(); snap.index >= index {
			w.Stop()
			return snap, nil
		}
		select {
		case <-w.C():
		case <-ctx.Done():
			w.Stop()
			return nil, fmt.Errorf("wait for index %d, at %d: %w", index, s.Snapshot().index, context.Cause(ctx))
		}
	}
}
