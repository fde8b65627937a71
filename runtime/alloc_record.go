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
	"github.com/drover-io/drover/state/cause"
)

const (
	recordName   = "alloc.json"
	recordFormat = 1
)

// phase is a task's position in its lifecycle. Each phase is recorded before the corresponding action is taken.
type phase string

const (
	phasePending  phase = "pending"  // starts when due, after any earlier run is removed
	phaseStarting phase = "starting" // may or may not be running; only the driver knows
	phaseRunning  phase = "running"  // has been started; the driver reports its exit
	phaseDead     phase = "dead"     // terminal
)

// record is the persistent state of an allocation that the drivers do not hold. It is stored as JSON, so its field
// names and those of its parts must not change. A published record is immutable: clone it, change the clone and store
// that.
type record struct {
	Format  int
	Alloc   *state.Alloc // as assigned, without the status that this node reports
	Job     *state.Job   // contains only the allocation's group; nil in the ended record that stopOrphans creates
	BootID  string       // the node's boot ID when the tasks were last known to run
	Tasks   map[string]taskRecord
	Origin  int64  `json:",omitempty"` // timerNow at that boot, in Unix nanoseconds; 0 if unknown
	BegunAt int64  `json:",omitempty"` // arrival on the node; Unix nanoseconds by timerNow
	Late    string `json:",omitempty"` // message that max_run_duration is exceeded, or ""
	Stop    string `json:",omitempty"` // reason why the allocation is being stopped, or ""
	Final   string `json:",omitempty"` // ClientComplete or ClientFailed; never changes once set
	Reason  string `json:",omitempty"` // one-sentence reason for Final
	Ended   bool   `json:",omitempty"` // cleanup is complete; only the directory remains
	EndedAt int64  `json:",omitempty"` // orders the finished allocations; see orderEnd
	Fault   fault  `json:",omitzero"`  // set if the node itself has failed the allocation

	Rebooted bool `json:",omitempty"` // the run time includes a reboot, which only the wall clock can measure

	Watch writeWatch `json:",omitzero"`

	Checks map[string]checkResult `json:",omitempty"` // by state.GroupCheck.ID

	Volumes *state.VolumeScope `json:",omitempty"` // see Assigned
	Images  *state.ImageScope  `json:",omitempty"`
	Moved   bool               `json:",omitempty"`

	Generation uint64 `json:",omitempty"` // restore generation of a singleton's fencing token

	// Pod is the group's pod block when the allocation arrived. Containers that started without it must keep matching
	// each other and their files. It is nil for an adopted group.
	Pod *state.Pod `json:",omitempty"`
}

// fault is the event type and message with which the node fails an allocation that the leader has not stopped.
type fault struct{ Event, Text string }

// taskRecord is the persistent state of one task.
type taskRecord struct {
	Phase  phase
	Runs   int           // number of start attempts
	Window restartWindow // state of the restart policy
	DueAt  int64         `json:",omitempty"` // earliest next start; Unix nanoseconds by timerNow
	LeftAt int64         `json:",omitempty"` // start of the shutdown_delay; Unix nanoseconds by timerNow
	Why    string        `json:",omitempty"` // reason why the task failed
	State  state.TaskState

	OOMKills int `json:",omitempty"` // runs in which the kernel killed a process for lack of memory

	PreStopRun int `json:",omitempty"` // the latest run whose pre_stop has finished

	APISocket bool `json:",omitempty"` // the current run was started with an API socket
	Outdated  bool `json:",omitempty"` // the current run was set up incorrectly, see restartOutdated
	Moved     bool `json:",omitempty"` // the current run has a former address of the node, see watchMove

	NodeIP string `json:",omitempty"` // the node's address when the current run started; see checkNodeAddress

	SizeIndex   uint64 `json:",omitempty"` // the AllocSize.Index that the limits of the current run are from
	ResizeError string `json:",omitempty"` // why the current run does not have the assigned size

	Rendered []string `json:",omitempty"` // digest of each template's file, in job order
	Changed  []int    `json:",omitempty"` // changed templates that the task has not been notified of
	Fetched  int      `json:",omitempty"` // number of artifacts that are installed, in job order
	ReadAt   uint64   `json:",omitempty"` // Alloc.VariablesIndex at which the templates were rendered

	Reads [][]state.VariableDependency `json:",omitempty"` // the variables that each template has read

	// Voluntary restarts, see restart.go.
	TemplateRestart   string         `json:",omitempty"` // why a template is waiting for a grant
	Requested         restartRequest `json:",omitzero"`  // a restart that is waiting for a grant
	Restart           string         `json:",omitempty"` // the reason for the restart in progress
	NoShutdownDelay   bool           `json:",omitempty"` // of the restart in progress
	VoluntaryRestarts int            `json:",omitempty"`
	RestartCause      cause.Code     `json:",omitempty"` // the code for Restart; read it with restartCause
	RestartError      string         `json:",omitempty"` // why a restart for a user or a token was refused
	TemplateError     string         `json:",omitempty"` // why a template that restarts the task is not applied
}

// recordEnvelope is the content of a record file. The checksum detects corruption.
type recordEnvelope struct {
	Sum    string // CRC-32C of Record, hexadecimal
	Record json.RawMessage
}

var errRecordCorrupt = errors.New("record is corrupt")

func checksum(b []byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// newRecord returns the record of a newly assigned allocation.
func newRecord(as Assigned, cfg *Config) *record {
	rec := &record{Format: recordFormat, BootID: cfg.BootID, Origin: cfg.timerOrigin(), Tasks: map[string]taskRecord{},
		BegunAt: time.Now().UnixNano(), Volumes: as.Volumes, Images: as.Images, Moved: as.Moved}
	rec.assign(as)
	if !rec.Job.IsAdopted(rec.group()) {
		rec.Pod = rec.group().Pod
	}
	return rec
}

// assign copies the allocation and job into the record and initializes the state of new tasks.
func (r *record) assign(as Assigned) {
	r.Tasks = maps.Clone(r.Tasks)
	if r.Alloc != nil && sizeIndex(r.Alloc) != sizeIndex(as.Alloc) {
		for name := range r.Tasks {
			r.setTask(name, func(t *taskRecord) { t.ResizeError = "" })
		}
	}
	if r.Alloc != nil && r.Alloc.Slot != as.Alloc.Slot {
		r.markOutdated()
	}
	r.Alloc = r.keepHostIPs(assignedRow(as.Alloc))
	r.Job = trimJob(as.Job, as.Alloc.TaskGroup)
	r.applySizes()
	for _, t := range r.group().Tasks {
		if _, ok := r.Tasks[t.Name]; !ok {
			r.Tasks[t.Name] = taskRecord{Phase: phasePending, State: state.TaskState{
				State:  state.TaskPending,
				Events: []state.TaskEvent{newEvent(EventReceived, "received by node")},
			}}
		}
	}
}

// assignedRow returns a copy of the allocation with only the fields that the leader controls. It clears the status and
// the indexes that change with every report.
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

// trimJob returns a copy of the job that contains only the given group and no scheduling status.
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

// matches reports whether the record already holds the assigned allocation and job version.
func (r *record) matches(as Assigned) bool {
	if r.Job == nil || r.Job.Version != as.Job.Version || r.Job.CreateIndex != as.Job.CreateIndex {
		return false // a job version is immutable, so its other indexes are not compared
	}
	if r.Job.ClosesRoutedPorts != as.Job.ClosesRoutedPorts || r.Job.PortsOnAllAddresses != as.Job.PortsOnAllAddresses {
		return false // an older agent has stored the version without these fields
	}
	return reflect.DeepEqual(r.Alloc, r.keepHostIPs(assignedRow(as.Alloc)))
}

// group returns the allocation's task group. The group is empty if the record has no job.
func (r *record) group() *state.TaskGroup {
	if r.Job == nil || len(r.Job.TaskGroups) == 0 {
		return &state.TaskGroup{}
	}
	return &r.Job.TaskGroups[0]
}

// task returns the specification of the named task, or nil.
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

// setTask applies a change to one task and updates its derived state. The record must be a clone.
func (r *record) setTask(name string, change func(*taskRecord)) {
	t := r.Tasks[name]
	previous := t.Phase
	change(&t)
	if t.Phase == phaseDead || previous == phaseStarting && t.Phase != phaseStarting {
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

// status returns the allocation's client status and its description. The status is terminal only after cleanup, because
// until then the leader must not reuse the allocation's resources and ports.
func (r *record) status() (status, description string) {
	if r.Ended {
		return r.Final, r.Reason
	}
	running := 0
	dead := 0
	mainStarted := r.mainTaskStarted()
	for _, t := range r.group().Tasks {
		switch r.Tasks[t.Name].Phase {
		case phaseRunning:
			running++
		case phaseDead:
			dead++
		}
	}
	switch {
	case !mainStarted && r.Final != "": // a deployment must not count it as running
		return state.ClientPending, "no main task started, cleaning up"
	case !mainStarted && running > 0:
		return state.ClientPending, "the main tasks have not started"
	case !mainStarted:
		return state.ClientPending, "tasks are starting"
	case r.Final != "" || dead == len(r.Tasks):
		return state.ClientRunning, "all tasks have exited, cleaning up"
	case r.stopReason() != nil:
		return state.ClientRunning, "stopping"
	case running > 0:
		return state.ClientRunning, "tasks are running"
	case r.stoppedForShutdown():
		return state.ClientPending, "stopped because " + shutdownReason
	}
	return state.ClientPending, "tasks are starting"
}

// readRecord reads an allocation's record. It returns errRecordCorrupt if the record is invalid and fs.ErrNotExist if
// it is missing.
func readRecord(dir string) (*record, error) {
	data, err := os.ReadFile(filepath.Join(dir, recordName))
	if err != nil {
		return nil, err
	}
	var s recordEnvelope
	if err := json.Unmarshal(data, &s); err != nil {
		return nil, fmt.Errorf("%w: %w", errRecordCorrupt, err)
	}
	if checksum(s.Record) != s.Sum {
		return nil, fmt.Errorf("%w: checksum mismatch", errRecordCorrupt)
	}
	var rec record
	if err := json.Unmarshal(s.Record, &rec); err != nil {
		return nil, fmt.Errorf("%w: %w", errRecordCorrupt, err)
	}
	if rec.Format != recordFormat || !rec.Alloc.Whole() || rec.Alloc.ID != filepath.Base(dir) {
		return nil, fmt.Errorf("%w: format %d is not %d, or the record belongs to another allocation", errRecordCorrupt,
			rec.Format,
			recordFormat)
	}
	return &rec, nil
}

// writeRecord atomically replaces an allocation's record.
func writeRecord(dir string, rec *record, sync bool) error {
	body, err := json.Marshal(rec)
	if err != nil {
		return fmt.Errorf("encode record: %w", err)
	}
	data, err := json.Marshal(recordEnvelope{Sum: checksum(body), Record: body})
	if err != nil {
		return fmt.Errorf("encode record: %w", err)
	}
	return atomicfile.Write(filepath.Join(dir, recordName), append(data, '\n'), atomicfile.Options{Sync: sync})
}

// scanAllocs reads the records in all allocation directories. An allocation whose record is unreadable maps to nil, and
// a corrupt record is renamed.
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
