package state

import (
	"fmt"

	"github.com/drover-io/drover/state/feature"
)

// StopAlloc stops one allocation so that it is placed again.
type StopAlloc struct {
	RequestID string
	AllocID   string
	Time      int64
	// NoShutdownDelay skips shutdown_delay, including a delay that is in progress. From level 3 on.
	NoShutdownDelay bool `json:",omitempty"`
	PrepareFirst    bool `json:",omitempty"` // see Alloc.PrepareFirst
}

func (c StopAlloc) info() commandInfo {
	level := max(needs(feature.NoShutdownDelay, c.NoShutdownDelay), needs(feature.PrepareFirst, c.PrepareFirst))
	return commandInfo{kind: "StopAlloc", level: level, at: c.Time, request: c.RequestID, object: "alloc " + c.AllocID}
}

func (c StopAlloc) apply(t *tx) (any, error) {
	old := t.next.Alloc(c.AllocID)
	switch {
	case old == nil:
		return nil, fmt.Errorf("stop allocation %q: %w", c.AllocID, ErrNotFound)
	case t.next.Retryable(old),
		c.PrepareFirst && !old.TerminalDesired() && t.next.tasksExited(old): // a request to reschedule it
		t.release(*old)
		return Done{Index: t.index}, nil
	case old.TerminalClient():
		return nil, fmt.Errorf("stop allocation %q: the allocation is already %s: %w", old.ID, old.ClientStatus,
			ErrConflict)
	}
	if c.NoShutdownDelay {
		old = t.skipShutdownDelay(old)
	}
	if old.TerminalDesired() || old.MustMigrate() {
		return Done{Index: t.index}, nil
	}
	a := *old
	a.Migrate, a.PrepareFirst = true, c.PrepareFirst
	t.putAlloc(&a)
	return Done{Index: t.index}, nil
}
