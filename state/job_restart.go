package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// Statuses of a Restart. A user can resume one that is paused or has failed.
const (
	RestartRunning   = "running"
	RestartPaused    = "paused" // between two batches
	RestartComplete  = "complete"
	RestartFailed    = "failed"
	RestartCancelled = "cancelled"
)

// Statuses of a RestartStep.
const (
	StepPending = "pending"
	StepActive  = "active"
	StepDone    = "done"
	StepFailed  = "failed"
	StepSkipped = "skipped" // it was no longer needed
)

// Restart is a user's request to restart the allocations of a job, or to rebalance allocations, with its progress. The
// leader carries it out in batches. From level 8 on.
type Restart struct {
	ID        string
	Namespace string // "*" for a rebalancing of all namespaces
	JobID     string `json:",omitempty"` // "" for a rebalancing of all jobs
	Rebalance bool   `json:",omitempty"`

	BatchSize       int
	BatchWait       time.Duration `json:",omitempty"`
	Timeout         time.Duration // of each step
	PauseBetween    bool          `json:",omitempty"` // pause after each batch
	ContinueOnError bool          `json:",omitempty"`
	NoShutdownDelay bool          `json:",omitempty"`
	// AwaitsVersion is the version with newer builds that the request has registered, or 0. Its deployment comes first.
	AwaitsVersion uint64 `json:",omitempty"`

	Status      string
	Description string        `json:",omitempty"` // why it has failed
	Steps       []RestartStep `json:",omitempty"`
	Since       int64         // cluster time at which the status last changed, or a batch began or ended

	CreateIndex uint64
	ModifyIndex uint64
}

// RestartStep is the restart of one allocation.
type RestartStep struct {
	AllocID   string
	Name      string
	Namespace string
	JobID     string
	TaskGroup string
	Index     int
	NodeID    string
	NodeName  string
	Replace   bool     `json:",omitempty"` // a new allocation takes its place
	Tasks     []string `json:",omitempty"` // the tasks that restart in place; all if empty

	Status string
	// StartedAt has the TaskState.StartedAt of each task that was running when the step began, and must restart.
	StartedAt map[string]int64 `json:",omitempty"`
	// Reason is what an active step waits for, or why a step has failed.
	Reason string `json:",omitempty"`
	// ToID and ToName identify the node of the replacement, once the step is done.
	ToID   string `json:",omitempty"`
	ToName string `json:",omitempty"`
}

func restartTable() tableSpec[Restart] {
	return tableSpec[Restart]{
		name: "restarts", key: func(r *Restart) string { return r.ID },
		backup:   backupPlain,
		indexes:  func(r *Restart) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		times:    func(r *Restart) []int64 { return []int64{r.Since} },
		commands: []commandKind{command[BeginRestart](), command[SteerRestart](), command[AdvanceRestart]()},
	}
}

// Restart returns a restart or a rebalancing, or nil.
func (s *Snapshot) Restart(id string) *Restart { return tableOf[Restart](s).get(id) }

// Restarts yields all restarts and rebalancings, sorted by ID.
func (s *Snapshot) Restarts() iter.Seq[*Restart] { return tableOf[Restart](s).all() }

// Count returns the number of steps that have a status.
func (r *Restart) Count(status string) (n int) {
	for i := range r.Steps {
		if r.Steps[i].Status == status {
			n++
		}
	}
	return n
}

func (r *Restart) object() string { return "job " + r.Namespace + "/" + cmp.Or(r.JobID, "*") }

// BeginRestart stores a Restart, unless one with its ID exists.
type BeginRestart struct {
	Restart Restart
	Time    int64
}

func (c BeginRestart) info() commandInfo {
	return commandInfo{kind: "BeginRestart", level: feature.Restarts, at: c.Time, object: c.Restart.object()}
}

func (c BeginRestart) apply(t *tx) (any, error) {
	r := c.Restart
	if r.ID == "" || r.BatchSize < 1 || r.Timeout <= 0 {
		return nil, fmt.Errorf("begin a restart: it needs an ID, a batch size and a timeout: %w", ErrInvalid)
	}
	if old := t.next.Restart(r.ID); old != nil {
		return Done{Index: old.CreateIndex}, nil
	}

	r.Status, r.Since = RestartRunning, t.now
	tableOf[Restart](t.next).put(t, &r)
	return Done{Index: t.index}, nil
}

// SteerRestart cancels or resumes a Restart. The steps that have begun finish even if it is cancelled.
type SteerRestart struct {
	RequestID string
	ID        string
	Resume    bool `json:",omitempty"`
	Time      int64
}

func (c SteerRestart) info() commandInfo {
	return commandInfo{
		kind: "SteerRestart", level: feature.Restarts, at: c.Time, request: c.RequestID, object: "restart " + c.ID,
	}
}

func (c SteerRestart) apply(t *tx) (any, error) {
	old := t.next.Restart(c.ID)
	if old == nil {
		return nil, fmt.Errorf("restart %q: %w", truncate(c.ID, maxNameBytes), ErrNotFound)
	}

	r := *old
	switch {
	case c.Resume && (r.Status == RestartPaused || r.Status == RestartFailed):
		r.Status, r.Description, r.Since = RestartRunning, "", t.now
	case !c.Resume && (r.Status == RestartPaused || r.Status == RestartRunning):
		r.Status = RestartCancelled
	default:
		return nil, fmt.Errorf("restart %s: its status is already %s: %w", r.ID, r.Status, ErrConflict)
	}
	tableOf[Restart](t.next).put(t, &r)
	return Done{Index: t.index}, nil
}

// AdvanceRestart records the progress of a Restart, and asks for the replacements of the steps that begin. It does
// nothing if the row has changed since the leader read it.
type AdvanceRestart struct {
	Term        uint64
	ID          string
	ModifyIndex uint64
	Delete      bool `json:",omitempty"`

	Status      string
	Description string              `json:",omitempty"`
	Since       int64               `json:",omitempty"`
	Deployed    bool                `json:",omitempty"` // clears AwaitsVersion
	Steps       map[int]RestartStep `json:",omitempty"` // those that change, by position
	Time        int64
}

func (c AdvanceRestart) info() commandInfo {
	return commandInfo{kind: "AdvanceRestart", level: feature.Restarts, at: c.Time, leader: true, term: c.Term}
}

func (c AdvanceRestart) apply(t *tx) (any, error) {
	table, old := tableOf[Restart](t.next), t.next.Restart(c.ID)
	if old == nil || old.ModifyIndex != c.ModifyIndex {
		return Done{Index: t.index}, nil
	}
	if c.Delete {
		table.remove(t, c.ID)
		return Done{Index: t.index}, nil
	}

	r := *old
	r.Status, r.Description, r.Since = c.Status, c.Description, c.Since
	r.Steps = slices.Clone(old.Steps)
	if c.Deployed {
		r.AwaitsVersion = 0
	}

	for i := range r.Steps {
		step, changes := c.Steps[i]
		if !changes {
			continue
		}

		begins := r.Steps[i].Status == StepPending && step.Status == StepActive
		if begins && step.Replace {
			// This fails only if the allocation has just ended, which the leader sees at its next look.
			_, _ = StopAlloc{AllocID: step.AllocID, NoShutdownDelay: r.NoShutdownDelay, PrepareFirst: true}.apply(t)
		}
		r.Steps[i] = step
	}
	table.put(t, &r)
	return Done{Index: t.index}, nil
}
