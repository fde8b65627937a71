package consensus

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// appliedPoll is the polling interval of WaitApplied. Entries without a command (no-ops and barriers) do not reach the
// FSM, so they wake no waiter.
const appliedPoll = 20 * time.Millisecond

// fsmAdapter adapts an FSM to raft.BatchingFSM and tracks the applied index. Raft's own applied index also counts
// entries that are only queued for the FSM.
type fsmAdapter struct {
	fsm           FSM
	snapshotAfter func(command []byte) bool // may be nil
	applied       atomic.Uint64
	growth        logGrowth

	mu   sync.Mutex
	wake chan struct{} // closed when applied next changes; nil if there are no waiters
}

var _ raft.BatchingFSM = (*fsmAdapter)(nil)

// Apply implements raft.FSM.
func (m *fsmAdapter) Apply(l *raft.Log) any {
	return m.ApplyBatch([]*raft.Log{l})[0]
}

// ApplyBatch implements raft.BatchingFSM.
func (m *fsmAdapter) ApplyBatch(logs []*raft.Log) []any {
	results := make([]any, len(logs))
	entries := make([]Committed, 0, len(logs))
	counts := make([]int, len(logs)) // number of commands in each entry
	for i, l := range logs {
		if l.Type != raft.LogCommand {
			m.growth.add(len(l.Data))
			continue
		}
		commands := splitCommands(l)
		for _, data := range commands {
			m.growth.add(len(data))
			if m.snapshotAfter != nil && m.snapshotAfter(data) {
				m.growth.requireSnapshot()
			}
			entries = append(entries, Committed{Index: l.Index, Term: l.Term, Data: data})
		}
		counts[i] = len(commands)
	}
	if len(entries) > 0 {
		applied := m.fsm.Apply(entries)
		for i, n := range counts {
			switch n {
			case 0:
			case 1:
				results[i] = applied[0]
			default:
				results[i] = applied[:n:n]
			}
			applied = applied[n:]
		}
	}
	m.applied.Store(logs[len(logs)-1].Index)
	m.notifyWaiters()
	return results
}

// Snapshot captures the current state. Raft persists it later, concurrently with Apply.
func (m *fsmAdapter) Snapshot() (raft.FSMSnapshot, error) {
	return &fsmSnapshot{save: m.fsm.Snapshot(), growth: &m.growth, upTo: m.growth.current()}, nil
}

// Restore implements raft.FSM.
func (m *fsmAdapter) Restore(rc io.ReadCloser) error {
	if err := m.fsm.Restore(rc); err != nil {
		return err
	}
	m.growth.recordRestore()
	var inner io.ReadCloser = rc
	for {
		w, ok := inner.(raft.ReadCloserWrapper)
		if !ok {
			break
		}
		inner = w.WrappedReadCloser()
	}
	if s, ok := inner.(*indexedSource); ok {
		m.applied.Store(s.index)
	}
	m.notifyWaiters()
	return nil
}

func (m *fsmAdapter) notifyWaiters() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.wake != nil {
		close(m.wake)
		m.wake = nil
	}
}

func (m *fsmAdapter) nextChange() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.wake == nil {
		m.wake = make(chan struct{})
	}
	return m.wake
}

// fsmSnapshot implements raft.FSMSnapshot.
type fsmSnapshot struct {
	save   func(io.Writer) error
	growth *logGrowth
	upTo   int64 // growth.total when the snapshot was taken
}

// Persist writes the snapshot to sink.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	counted := &countingWriter{w: sink}
	if err := s.save(counted); err != nil {
		if cerr := sink.Cancel(); cerr != nil {
			return fmt.Errorf("write snapshot: %w (and discard it: %w)", err, cerr)
		}
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := sink.Close(); err != nil {
		return err
	}
	s.growth.recordSnapshot(s.upTo, counted.n)
	return nil
}

// Release does nothing, because the snapshot holds no resources.
func (s *fsmSnapshot) Release() {}

// AppliedIndex returns the index up to which the FSM has applied every entry.
func (c *Consensus) AppliedIndex() uint64 {
	queued := c.raft().AppliedIndex()
	done := c.fsm.applied.Load()
	// Entries without a command never reach the FSM. Count those that directly follow its last entry as applied.
	for done < queued {
		var l raft.Log
		if err := c.logs.GetLog(done+1, &l); err != nil || l.Type == raft.LogCommand ||
			l.Type == raft.LogConfiguration {
			break
		}
		done++
	}
	return done
}

// WaitApplied waits until the FSM has applied the entry at index.
func (c *Consensus) WaitApplied(ctx context.Context, index uint64) error {
	tick := time.NewTicker(appliedPoll)
	defer tick.Stop()
	for {
		next := c.fsm.nextChange()
		if c.AppliedIndex() >= index {
			return nil
		}
		select {
		case <-next:
		case <-tick.C:
		case <-c.closing.Done():
			return fmt.Errorf("wait for index %d: %w", index, ErrClosed)
		case <-ctx.Done():
			return fmt.Errorf("wait for index %d, applied %d: %w", index, c.AppliedIndex(), context.Cause(ctx))
		}
	}
}
