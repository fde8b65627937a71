package runtime

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/state"
)

const (
	recordName   = "alloc.json"
	recordFormat = 1
)

// phase is where a task stands in its life. It is recorded before the act that it announces.
type phase string

const (
	phasePending  phase = "pending"  // to be started when due; what an earlier run left is removed first
	phaseStarting phase = "starting" // may or may not run: the driver knows
	phaseRunning  phase = "running"  // was started; how it ended is the driver's to say
	phaseDead     phase = "dead"     // absorbs
)

// record is all that the node must remember of one allocation beyond what the drivers know. Stored values are
// immutable: clone, change, put.
type record struct {
	Format  int
	Alloc   *state.Alloc // as assigned, without what this node says of it
	Job     *state.Job   // with the allocation's group only
	BootID  string       // of the node, when tasks were last known to run
	Tasks   map[string]taskRecord
	BegunAt int64  `json:",omitempty"` // when it came to the node; the node's wall clock, nanoseconds
	Late    string `json:",omitempty"` // that its max_run_duration is over; "" while it is not
	Stop    string `json:",omitempty"` // why it is being stopped; "" while it is not
	Final   string `json:",omitempty"` // ClientComplete or ClientFailed once decided; absorbs
	Reason  string `json:",omitempty"` // of Final, one sentence
	Ended   bool   `json:",omitempty"` // nothing is left on the node but the directory
	EndedAt int64  `json:",omitempty"` // the node's wall clock, nanoseconds
	Fault   fault  `json:",omitzero"`  // why the node itself ends it: it has failed

	Checks map[string]checkResult `json:",omitempty"` // by state.GroupCheck.ID

	Volumes *state.VolumeScope `json:",omitempty"` // see Assigned
	Images  *state.ImageScope  `json:",omitempty"`
}

// fault is why a node ends an allocation that nobody stops.
type fault struct{ Event, Text string }

// taskRecord is one task's part of a record.
type taskRecord struct {
	Phase  phase
	Runs   int           // starts that were tried
	Window restartWindow // of the restart policy
	DueAt  int64         `json:",omitempty"` // not started before this; the node's wall clock, nanoseconds
	LeftAt int64         `json:",omitempty"` // when its shutdown_delay began; the node's wall clock, nanoseconds
	Why    string        `json:",omitempty"` // it failed
	State  state.TaskState

	Rendered []string `json:",omitempty"` // digests of its templates as the files are, in their order
	Changed  []int    `json:",omitempty"` // templates that changed, of which the task has not been told yet
	Fetched  int      `json:",omitempty"` // artifacts that are where they belong, in their order
	ReadAt   uint64   `json:",omitempty"` // Alloc.VariablesIndex as of which its templates were rendered

	Reads [][]state.VariableDependency `json:",omitempty"` // the variables that each template has read

	// Voluntary restarts, see restart.go.
	TemplateRestart   string         `json:",omitempty"` // why a template is waiting for a grant
	Requested         restartRequest `json:",omitzero"`  // a user's restart that is waiting for a grant
	Restart           string         `json:",omitempty"` // the reason for the restart in progress
	NoShutdownDelay   bool           `json:",omitempty"` // of the restart in progress
	VoluntaryRestarts int            `json:",omitempty"`
}

// sealed is the file's content: a flipped bit must not pass for a record.
type sealed struct {
	Sum    string // CRC-32C of Record, hexadecimal
	Record json.RawMessage
}

var errRecordCorrupt = errors.New("record is corrupt")

func castagnoli(b []byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// newRecord makes the record of an allocation that was just assigned.
func newRecord(as Assigned, bootID string) *record {
	rec := &record{Format: recordFormat, BootID: bootID, Tasks: map[string]taskRecord{},
		BegunAt: time.Now().UnixNano(), Volumes: as.Volumes, Images: as.Images}
	rec.assign(as)
	return rec
}

// assign takes over the rows of an order and gives tasks that are new their first state.
func (r *record) assign(as Assigned) {
	r.Alloc = assignedRow(as.Alloc)
	r.Job = trimJob(as.Job, as.Alloc.TaskGroup)
	r.Tasks = maps.Clone(r.Tasks)
	for _, t := range r.group().Tasks {
		if _, ok := r.Tasks[t.Name]; !ok {
			r.Tasks[t.Name] = taskRecord{Phase: phasePending, State: state.TaskState{
				State:  state.TaskPending,
				Events: []state.TaskEvent{event(EventReceived, "received by node")},
			}}
		}
	}
}

// assignedRow is the leader's part of an allocation, without indexes that change with every report.
func assignedRow(a *state.Alloc) *state.Alloc {
	row := *a
	row.ClientStatus = ""
	row.ClientDescription = ""
	row.TaskStates = state.TaskStates{}
	row.Health = 0
	row.ReportBoot = 0
	row.ReportSeq = 0
	row.ClientModifyTime = 0
	row.ModifyIndex = 0
	return &row
}

// trimJob leaves the job's own fields and one group.
func trimJob(j *state.Job, group string) *state.Job {
	t := *j
	t.Blocked, t.Rollout = nil, nil
	t.ModifyIndex, t.Stop = 0, false
	t.TaskGroups = nil
	for _, g := range j.TaskGroups {
		if g.Name == group {
			t.TaskGroups = []state.TaskGroup{g}
		}
	}
	return &t
}

// sameRows reports whether an order says what the record has already.
func (r *record) sameRows(as Assigned) bool {
	if r.Job == nil || r.Job.Version != as.Job.Version || r.Job.CreateIndex != as.Job.CreateIndex {
		return false // a version of a job never changes, its row's indexes do
	}
	return reflect.DeepEqual(r.Alloc, assignedRow(as.Alloc))
}

// group is the allocation's task group; empty for a record made of an allocation that nobody described.
func (r *record) group() *state.TaskGroup {
	if r.Job == nil || len(r.Job.TaskGroups) == 0 {
		return &state.TaskGroup{}
	}
	return &r.Job.TaskGroups[0]
}

// task finds one task's specification.
func (r *record) task(name string) *state.Task {
	g := r.group()
	for i := range g.Tasks {
		if g.Tasks[i].Name == name {
			return &g.Tasks[i]
		}
	}
	return nil
}

func (r *record) clone() *record {
	c := *r
	c.Tasks = maps.Clone(r.Tasks)
	return &c
}

// setTask changes one task of a cloned record.
func (r *record) setTask(name string, change func(*taskRecord)) {
	t := r.Tasks[name]
	was := t.Phase
	change(&t)
	if t.Phase == phaseDead || was == phaseStarting && t.Phase != phaseStarting {
		t.Restart, t.NoShutdownDelay = "", false
	}
	switch t.Phase {
	case phasePending, phaseStarting:
		t.State.State = state.TaskPending
	case phaseRunning:
		t.State.State = state.TaskRunning
	case phaseDead:
		t.State.State = state.TaskDead
		if t.State.FinishedAt == 0 {
			t.State.FinishedAt = time.Now().UnixNano()
		}
	}
	if r.BegunAt == 0 {
		r.BegunAt = t.State.StartedAt
	}
	r.Tasks[name] = t
}

// status is the allocation's client status and a sentence about it. Terminal only when nothing is left on the node:
// until then the leader must not give its resources and ports to others.
func (r *record) status() (status, description string) {
	if r.Ended {
		return r.Final, r.Reason
	}
	running := 0
	dead := 0
	begun := r.begun()
	for _, t := range r.group().Tasks {
		switch r.Tasks[t.Name].Phase {
		case phaseRunning:
			running++
		case phaseDead:
			dead++
		}
	}
	switch {
	case !begun && r.Final != "": // a roll-out must not take for running what never ran
		return state.ClientPending, "nothing of it ran, cleaning up"
	case !begun && running > 0:
		return state.ClientPending, "the main tasks have not started"
	case !begun:
		return state.ClientPending, "tasks are being started"
	case r.Final != "" || dead == len(r.Tasks):
		return state.ClientRunning, "its tasks have ended, cleaning up"
	case r.over() != nil:
		return state.ClientRunning, "stopping"
	case running > 0:
		return state.ClientRunning, "tasks are running"
	case r.stoppedForShutdown():
		return state.ClientPending, "stopped because " + shutdownReason
	}
	return state.ClientPending, "tasks are being started"
}

// readRecord reads an allocation's record. errRecordCorrupt: it cannot be believed. fs.ErrNotExist: there is none.
func readRecord(dir string) (*record, error) {
	data, err := os.ReadFile(filepath.Join(dir, recordName))
	if err != nil {
		return nil, err
	}
	var s sealed
	if err := json.Unmarshal(data, &s); err != nil {
		return nil, fmt.Errorf("%w: %w", errRecordCorrupt, err)
	}
	if castagnoli(s.Record) != s.Sum {
		return nil, fmt.Errorf("%w: its checksum is wrong", errRecordCorrupt)
	}
	var rec record
	if err := json.Unmarshal(s.Record, &rec); err != nil {
		return nil, fmt.Errorf("%w: %w", errRecordCorrupt, err)
	}
	if rec.Format != recordFormat || !rec.Alloc.Whole() || rec.Alloc.ID != filepath.Base(dir) {
		return nil, fmt.Errorf("%w: format %d is not %d, or it is another allocation's", errRecordCorrupt, rec.Format,
			recordFormat)
	}
	return &rec, nil
}

// writeRecord replaces an allocation's record. After a crash there is the old one or the new one.
func writeRecord(dir string, rec *record, sync bool) error {
	body, err := json.Marshal(rec)
	if err != nil {
		return fmt.Errorf("encode record: %w", err)
	}
	data, err := json.Marshal(sealed{Sum: castagnoli(body), Record: body})
	if err != nil {
		return fmt.Errorf("encode record: %w", err)
	}
	return atomicfile.Write(filepath.Join(dir, recordName), append(data, '\n'), atomicfile.Options{Sync: sync})
}

// scanAllocs lists the allocation directories and reads their records. A record that cannot be believed is moved aside,
// and its allocation is found without one.
func scanAllocs(dir string, warn func(id string, err error)) (map[string]*record, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return map[string]*record{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list allocations: %w", err)
	}
	found := map[string]*record{}
	for _, e := range entries {
		if !e.IsDir() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		path := filepath.Join(dir, e.Name())
		rec, err := readRecord(path)
		if errors.Is(err, errRecordCorrupt) {
			err = errors.Join(err, os.Rename(filepath.Join(path, recordName),
				filepath.Join(path, recordName+".corrupt")))
		}
		if err != nil {
			warn(e.Name(), err)
			rec = nil
		}
		found[e.Name()] = rec
	}
	return found, nil
}
