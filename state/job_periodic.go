package state

import (
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/cron"
)

// A periodic or a parameterized job has no allocations of its own: it starts runs. A run is a job like any other, which
// names its parent and is named after it: NAME/periodic-TIME or NAME/dispatch-TIME-ID.

// Periodic starts a run whenever a schedule is due.
type Periodic struct {
	Spec            string   `json:",omitempty"` // a cron expression, see package cron
	Specs           []string `json:",omitempty"` // or several
	TimeZone        string   // of the IANA database; "" is UTC
	ProhibitOverlap bool     // leave out a run while an earlier one is active
	Overlap         string   `json:",omitempty"` // "", or OverlapReplace
	Enabled         bool
}

// OverlapReplace has a run that is still active make way for the next.
const OverlapReplace = "replace"

// What a ParameterizedJob says of payloads.
const (
	PayloadOptional  = "optional"
	PayloadRequired  = "required"
	PayloadForbidden = "forbidden"
)

// ParameterizedJob says what a dispatch, which starts a run, brings with it.
type ParameterizedJob struct {
	Payload      string   // one of the Payload constants
	MetaRequired []string `json:",omitempty"` // keys
	MetaOptional []string `json:",omitempty"`
}

// DispatchPayload is where a task finds the payload of the dispatch that it runs for.
type DispatchPayload struct {
	File string // below the task's local directory
}

// Path is the file's below the task's local directory.
func (d *DispatchPayload) Path() (string, error) {
	dir, rest, err := TaskPath("local/" + d.File)
	if err != nil || dir != "local" {
		return "", fmt.Errorf("%q is not the path of a file below the task's local directory, such as \"input.json\"",
			truncate(d.File, maxNameBytes))
	}
	return rest, nil
}

// Runs is what is remembered of the runs that a job starts.
type Runs struct {
	Until int64 `json:",omitempty"` // Unix time up to which the schedule was followed
	// the run of that time was left out: an earlier one was active and may not overlap, or MaxWaitingRuns waited
	Skipped bool  `json:",omitempty"`
	Stopped int64 `json:",omitempty"` // cluster time at which the job was stopped; 0 if it is not
}

const (
	periodicInfix = "/periodic-"
	dispatchInfix = "/dispatch-"
	// maxParentBytes leaves room in the names of runs.
	maxParentBytes = maxNameBytes - len("/dispatch-0123456789-01234567")
	// MaxWaitingRuns bounds the runs of a periodic job that wait for room: later ones are left out.
	MaxWaitingRuns = 10
	// MaxPayloadBytes bounds the payload of a dispatch.
	MaxPayloadBytes = 16 << 10
)

// StartsRuns reports whether the job has no allocations of its own but starts runs.
func (j *Job) StartsRuns() bool { return j.Periodic != nil || j.ParameterizedJob != nil }

// Dispatched reports whether the job is a run that a dispatch started.
func (j *Job) Dispatched() bool {
	return j.ParentID != "" && strings.HasPrefix(j.ID, j.ParentID+dispatchInfix)
}

// PeriodicID names the run of a periodic job for a time in seconds since the Unix epoch.
func PeriodicID(parent string, at int64) string {
	return fmt.Sprintf("%s%s%d", parent, periodicInfix, at)
}

// DispatchID names a run that is dispatched; unique tells it from others of that second. A prefix may be "".
func DispatchID(parent, prefix string, at int64, unique string) string {
	if prefix != "" {
		prefix += "-"
	}
	return fmt.Sprintf("%s%s%s%d-%s", parent, dispatchInfix, prefix, at, unique)
}

// Schedule reads the cron expressions.
func (p *Periodic) Schedule() (*cron.Schedule, error) {
	specs := p.Specs
	if p.Spec != "" {
		specs = append([]string{p.Spec}, specs...)
	}
	return cron.Parse(specs, p.TimeZone)
}

// Next lists the next times after one at which the job starts runs, at most n.
func (j *Job) Next(after time.Time, n int) []time.Time {
	if j.Periodic == nil || !j.Periodic.Enabled || j.Stop {
		return nil
	}
	s, err := j.Periodic.Schedule()
	if err != nil {
		return nil
	}
	var out []time.Time
	for at := s.Next(after); len(out) < n && !at.IsZero(); at = s.Next(at) {
		out = append(out, at)
	}
	return out
}

// RunsOf yields the runs that a job has started and that are kept, oldest first.
func (s *Snapshot) RunsOf(namespace, id string) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		for j := range s.JobsByPrefix(namespace, id+"/") {
			if j.ParentID == id && !yield(j) {
				return
			}
		}
	}
}

// RunActive reports whether a run has not ended: something of it runs, or will. What runs on a node that does not
// answer counts until the run is stopped.
func (s *Snapshot) RunActive(run *Job) bool {
	if s.JobStatus(run) != JobStatusDead {
		return true
	}
	for a := range s.AllocsByJob(run.Namespace, run.ID) {
		if status := s.ClientStatus(a); status == ClientPending || status == ClientRunning {
			return true
		}
	}
	return false
}

// accepts reports why a dispatch does not bring what the job asks for.
func (p *ParameterizedJob) accepts(meta map[string]string, payload bool) error {
	switch {
	case payload && p.Payload == PayloadForbidden:
		return fmt.Errorf("it takes no payload: %w", ErrInvalid)
	case !payload && p.Payload == PayloadRequired:
		return fmt.Errorf("it needs a payload; name a file, or - for the standard input: %w", ErrInvalid)
	}
	var missing, unknown []string
	for _, key := range p.MetaRequired {
		if _, given := meta[key]; !given {
			missing = append(missing, key)
		}
	}
	for _, key := range sortedKeys(meta) {
		if !slices.Contains(p.MetaRequired, key) && !slices.Contains(p.MetaOptional, key) {
			unknown = append(unknown, key)
		}
	}
	known := "none"
	if all := slices.Concat(p.MetaRequired, p.MetaOptional); len(all) > 0 {
		known = strings.Join(all, ", ")
	}
	switch {
	case len(missing) > 0:
		return fmt.Errorf("it needs meta %s: %w", strings.Join(missing, ", "), ErrInvalid)
	case len(unknown) > 0:
		return fmt.Errorf("it does not know meta %s; it takes %s: %w", strings.Join(unknown, ", "), known, ErrInvalid)
	}
	return nil
}

const (
	maxSpecs     = 100 // cron expressions of a job
	maxSpecBytes = 512
	maxKeys      = 100 // meta keys of a parameterized job
)

// runs checks what a job says of the runs that it starts, or of itself as one.
func (v validation) runs(j *Job) {
	if !j.StartsRuns() {
		v.payloadFiles(j)
		return
	}
	block := "periodic"
	if j.Periodic == nil {
		block = "parameterized"
	}
	if !RunsToEnd(j.Type) {
		v.refuse(block, "only for jobs that end; set type = %q", JobTypeBatch)
	}
	if j.Periodic != nil && j.ParameterizedJob != nil {
		v.refuse("parameterized", "not together with periodic: a scheduled run has no one to give it parameters; "+
			"remove one of the two")
	}
	if len(j.ID) > maxParentBytes {
		v.refuse("id", "must be at most %d bytes, is %d, because runs are named after it", maxParentBytes, len(j.ID))
	}
	if j.Periodic != nil {
		v.periodic(j.Periodic)
	}
	if j.ParameterizedJob != nil {
		v.parameterized(j.ParameterizedJob)
	}
	v.payloadFiles(j)
}

func (v validation) periodic(p *Periodic) {
	v.atMost("periodic.crons", len(p.Specs), maxSpecs)
	switch {
	case p.Spec == "" && len(p.Specs) == 0:
		v.refuse("periodic.cron", `there must be one, for example "0 3 * * *", every day at 3:00`)
		return
	case p.Spec != "" && len(p.Specs) > 0:
		v.refuse("periodic.crons", "not together with cron; write all into crons")
	case p.ProhibitOverlap && p.Overlap != "":
		v.refuse("periodic.overlap", "not together with prohibit_overlap, which leaves the new run out; remove one")
	}
	if p.Overlap != "" && p.Overlap != OverlapReplace {
		v.refuse("periodic.overlap", "must be %q, is %q; without it, runs may overlap", OverlapReplace, p.Overlap)
	}
	if _, err := (&Periodic{Spec: "@daily", TimeZone: p.TimeZone}).Schedule(); err != nil {
		v.refuse("periodic.time_zone", "%v", err)
		return
	}
	field := "periodic.cron"
	if p.Spec == "" {
		field = "periodic.crons"
	}
	long := func(spec string) bool { return len(spec) > maxSpecBytes }
	if long(p.Spec) || slices.ContainsFunc(p.Specs, long) {
		v.refuse(field, "an expression must be at most %d bytes", maxSpecBytes)
		return
	}
	if len(p.Specs) > maxSpecs {
		return
	}
	if _, err := p.Schedule(); err != nil {
		v.refuse(field, "%v", err)
	}
}

func (v validation) parameterized(p *ParameterizedJob) {
	if p.Payload != PayloadOptional && p.Payload != PayloadRequired && p.Payload != PayloadForbidden {
		v.refuse("parameterized.payload", "must be %q, %q or %q, is %q", PayloadOptional, PayloadRequired,
			PayloadForbidden, p.Payload)
	}
	v.atMost("parameterized.meta_required", len(p.MetaRequired), maxKeys)
	v.atMost("parameterized.meta_optional", len(p.MetaOptional), maxKeys)
	seen := map[string]bool{}
	for _, key := range slices.Concat(p.MetaRequired, p.MetaOptional) {
		if key == "" || strings.ContainsAny(key, "=\x00") {
			v.refuse("parameterized", "%q is not a name of meta", key)
		} else if seen[key] {
			v.refuse("parameterized", "meta %q is there twice", key)
		}
		seen[key] = true
	}
}

// payloadFiles checks where tasks want the payload of a dispatch.
func (v validation) payloadFiles(j *Job) {
	p := j.ParameterizedJob
	for i := range j.TaskGroups {
		for k := range j.TaskGroups[i].Tasks {
			t := &j.TaskGroups[i].Tasks[k]
			if t.DispatchPayload == nil {
				continue
			}
			v := validation{errs: v.errs, group: j.TaskGroups[i].Name, task: t.Name}
			switch {
			case p == nil && j.ParentID == "":
				v.refuse("dispatch_payload", "only for jobs that are dispatched; add parameterized {} to the job")
			case p != nil && p.Payload == PayloadForbidden:
				v.refuse("dispatch_payload", "there is none: parameterized.payload is %q", PayloadForbidden)
			}
			if _, err := t.DispatchPayload.Path(); err != nil {
				v.refuse("dispatch_payload.file", "%v", err)
			}
		}
	}
}

// validate checks a dispatch before it becomes an entry.
func (c DispatchJob) validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.pairs("meta", c.Meta, maxMetaBytes)
	v.between("priority", c.Priority, 0, 100, "")
	if data, err := base64.StdEncoding.DecodeString(c.Payload); err != nil {
		v.refuse("payload", "must be in base64: %v", err)
	} else if len(data) > MaxPayloadBytes {
		v.refuse("payload", "must be at most %d bytes, is %d; store it where the task can fetch it, and pass its "+
			"address as meta", MaxPayloadBytes, len(data))
	}
	if err := checkWideName(c.RunID, notInJob); err != nil {
		v.refuse("id", "%v", err)
	}
	if len(errs) > 0 {
		return fmt.Errorf("dispatch job %q: %w: %w", truncate(c.JobID, maxNameBytes), errors.Join(errs...), ErrInvalid)
	}
	return nil
}
