package state

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
)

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
