package state

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// TaskStates is an immutable map from task name to TaskState. The zero value is empty. Allocations whose tasks are in
// the same state share everything but the timestamps, which keeps a running allocation small.
type TaskStates struct {
	shape *taskShape
	times []int64 // sorted by task name, then in the order of eachTime
}

// taskShape is a set of task states with every timestamp replaced by placeholderTime.
type taskShape struct {
	names []string // ascending
	tasks []TaskState
	times int    // number of timestamps
	key   string // shapes with equal keys are equal
	hash  uint64 // hash of key
}

// MakeTaskStates packs task states. It does not retain the map.
func MakeTaskStates(tasks map[string]TaskState) TaskStates { return (*shapeCache)(nil).pack(tasks) }

// Map unpacks the task states into a new map. It returns nil if there are none.
func (t TaskStates) Map() map[string]TaskState {
	if t.shape == nil {
		return nil
	}
	out := make(map[string]TaskState, len(t.shape.names))
	rest := t.times
	for i, name := range t.shape.names {
		ts := t.shape.tasks[i].clone()
		ts.eachTime(func(at *int64) { *at, rest = rest[0], rest[1:] })
		out[name] = ts
	}
	return out
}

// Get returns the state of the named task, or the zero value if the task does not exist.
func (t TaskStates) Get(name string) TaskState { return t.Map()[name] }

// withoutTimes returns the shared state of the named task, whose timestamps are placeholders, or nil if the task does
// not exist. It does not allocate.
func (t TaskStates) withoutTimes(name string) *TaskState {
	if i, known := slices.BinarySearch(t.Names(), name); known {
		return &t.shape.tasks[i]
	}
	return nil
}

// any reports whether the state of any task satisfies f. It unpacks nothing, so f must not read times.
func (t TaskStates) any(f func(*TaskState) bool) bool {
	for i := range t.Names() {
		if f(&t.shape.tasks[i]) {
			return true
		}
	}
	return false
}

// Names returns the sorted task names. The caller must not modify the result.
func (t TaskStates) Names() []string {
	if t.shape == nil {
		return nil
	}
	return t.shape.names
}

// Len returns the number of tasks.
func (t TaskStates) Len() int { return len(t.Names()) }

// Restarts returns the total number of task restarts.
func (t TaskStates) Restarts() int {
	n := 0
	if t.shape != nil {
		for _, ts := range t.shape.tasks {
			n += ts.Restarts
		}
	}
	return n
}

// IsZero reports whether t has no tasks.
func (t TaskStates) IsZero() bool { return t.shape == nil }

// Equal reports whether t and o hold the same states.
func (t TaskStates) Equal(o TaskStates) bool {
	if t.shape == nil || o.shape == nil {
		return t.shape == o.shape
	}
	return (t.shape == o.shape || t.shape.key == o.shape.key) && slices.Equal(t.times, o.times)
}

// MarshalJSON encodes the states as an object keyed by task name.
func (t TaskStates) MarshalJSON() ([]byte, error) { return marshal(t.Map()), nil }

// UnmarshalJSON implements json.Unmarshaler.
func (t *TaskStates) UnmarshalJSON(data []byte) error {
	var m map[string]TaskState
	if err := json.Unmarshal(data, &m); err != nil {
		return err
	}
	*t = MakeTaskStates(m)
	return nil
}

// placeholderTime replaces each non-zero timestamp in a shape.
const placeholderTime = 1

// eachTime calls visit for each non-zero timestamp, in a fixed order.
func (ts *TaskState) eachTime(visit func(*int64)) {
	visitNonZero := func(at *int64) {
		if *at != 0 {
			visit(at)
		}
	}
	visitNonZero(&ts.StartedAt)
	visitNonZero(&ts.FinishedAt)
	for i := range ts.Events {
		visitNonZero(&ts.Events[i].Time)
	}
	if ts.Crash != nil {
		visitNonZero(&ts.Crash.Time)
	}
	for i := range ts.Checks {
		visitNonZero(&ts.Checks[i].Since)
	}
}

// clone returns a copy whose timestamps may be modified.
func (ts *TaskState) clone() TaskState {
	c := *ts
	c.Events = slices.Clone(ts.Events)
	c.Checks = slices.Clone(ts.Checks)
	c.Variables = slices.Clone(ts.Variables)
	if ts.Crash != nil {
		crash := *ts.Crash
		c.Crash = &crash
	}
	return c
}

// splitTimes returns the task states with placeholder timestamps, and the real timestamps sorted by task name.
func splitTimes(in map[string]TaskState) (tasks map[string]TaskState, times []int64) {
	tasks = make(map[string]TaskState, len(in))
	for _, name := range slices.Sorted(maps.Keys(in)) {
		ts := in[name]
		ts = ts.clone()
		ts.eachTime(func(at *int64) {
			times = append(times, *at)
			*at = placeholderTime
		})
		tasks[name] = ts
	}
	return tasks, times
}

const (
	// maxShapes limits the number of cached shapes.
	maxShapes = 1024
	// maxSharedKey limits the size of a cached shape. Larger ones contain crash output and are unlikely to be shared.
	maxSharedKey = 2048
)

// shapeCache interns shapes so that allocations can share them. It has no effect on the result of a command.
type shapeCache struct {
	mu    sync.Mutex
	byKey map[string]*taskShape
}

// pack converts task states to TaskStates, reusing a cached shape if possible. s may be nil.
func (s *shapeCache) pack(in map[string]TaskState) TaskStates {
	if len(in) == 0 {
		return TaskStates{}
	}
	tasks, times := splitTimes(in)
	return TaskStates{shape: s.intern(tasks, len(times)), times: times}
}

// intern returns the shape for task states whose timestamps are placeholders. It retains the states.
func (s *shapeCache) intern(tasks map[string]TaskState, times int) *taskShape {
	key := marshal(tasks)
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if known := s.byKey[string(key)]; known != nil {
			return known
		}
	}
	shape := &taskShape{names: slices.Sorted(maps.Keys(tasks)), times: times, key: string(key), hash: xxhash.Sum64(key)}
	for _, name := range shape.names {
		shape.tasks = append(shape.tasks, tasks[name])
	}
	if s == nil || len(key) > maxSharedKey {
		return shape
	}
	if s.byKey == nil || len(s.byKey) >= maxShapes {
		s.byKey = map[string]*taskShape{}
	}
	s.byKey[shape.key] = shape
	return shape
}

// Values of TaskEvent.Type. They are shown to users, stored in allocations and compared by the state machine, so they
// must not change.
const (
	TaskEventReceived           = "Received"
	TaskEventSetup              = "Task Setup"
	TaskEventSetupFailure       = "Setup Failure"
	TaskEventTemplate           = "Template"
	TaskEventArtifacts          = "Downloading Artifacts"
	TaskEventArtifactFailure    = "Failed Artifact Download"
	TaskEventDownloading        = "Downloading Image"
	TaskEventDriverFailure      = "Driver Failure"
	TaskEventStarted            = "Started"
	TaskEventReattached         = "Re-attached"
	TaskEventRebooted           = "Rebooted"
	TaskEventNodeShutdown       = "Node Shutdown"
	TaskEventTerminated         = "Terminated"
	TaskEventRestarting         = "Restarting"
	TaskEventNotRestarting      = "Not Restarting"
	TaskEventRestartSignaled    = "Restart Signaled"
	TaskEventSignaling          = "Signaling"
	TaskEventKilling            = "Killing"
	TaskEventKilled             = "Killed"
	TaskEventLeaderDead         = "Leader Task Dead"
	TaskEventMainDead           = "Main Tasks Dead"
	TaskEventTimedOut           = "Timed Out"
	TaskEventSiblingFailed      = "Sibling Task Failed"
	TaskEventWaiting            = "Waiting"
	TaskEventWaitingForLeader   = "Waiting for Leader"
	TaskEventWaitingForVolume   = "Waiting for Volume"
	TaskEventWaitingForIdentity = "Waiting for Identity"
	TaskEventUnhealthy          = "Alloc Unhealthy"
	TaskEventCheckFailing       = "Check Failing"
	TaskEventCheckPassing       = "Check Passing"
	TaskEventDisk               = "Ephemeral Disk"
	TaskEventWarning            = "Warning"
	TaskEventDiskExceeded       = "Disk Resources Exceeded"
	TaskEventResized            = "Resized"
	TaskEventResizeFailure      = "Resize Failure"
	TaskEventCutOff             = "Disconnected"
	TaskEventLeaseLapsed        = "Lease Lapsed"

	// TaskEventMissing is the type of the event of a task that is waiting for a variable.
	TaskEventMissing = "Missing Variable"
)
