package state

import (
	"fmt"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state/feature"
)

// ConvertVolume turns an unused directory into a pool volume on the same node. The directory is deleted once the node
// has reported the image, and the volume becomes a directory again if the node reports a problem. RequestConversion
// takes its place once the cluster and the node are at level 8.
type ConvertVolume struct {
	RequestID  string
	Name       string // the volume's key
	ID         string // see PoolVolume.ID
	CapacityMB int64
	Policy     VolumePolicy
	Time       int64
}

func (c ConvertVolume) info() commandInfo {
	return commandInfo{kind: "ConvertVolume", level: policyLevel(&c.Policy), at: c.Time, request: c.RequestID,
		object: "volume " + c.Name}
}

func (c ConvertVolume) validate() error {
	return validatePoolSettings(volumeError("convert", c.Name), &c.CapacityMB, &c.Policy)
}

func (c ConvertVolume) apply(t *tx) (any, error) {
	v, err := t.idleVolume(c.Name)
	if err == nil {
		err = t.copyIntoPool(v, &PoolVolume{ID: c.ID, CapacityMB: c.CapacityMB, Policy: c.Policy})
	}
	if err != nil {
		return nil, volumeError("convert", c.Name)(err)
	}
	return Done{Index: t.index}, nil
}

// copyIntoPool stores an unused directory as a pool volume whose image its node has yet to make from it.
func (t *tx) copyIntoPool(v *Volume, p *PoolVolume) error {
	switch {
	case v.Type() != VolumeTypeCreated:
		return errNoDirectory(v)
	case v.NodeID == "" || v.Copy != nil:
		return errDirectoryBusy()
	}

	v.Pool = p
	v.Copy, v.Problem = &VolumeCopy{NodeID: v.NodeID}, ""
	if err := errs.First(t.checkVolumeNode(v.NodeID), t.next.checkNoNewerCopy(v), t.initPoolVolume(v)); err != nil {
		return err
	}
	if err := t.checkQuotaGrowth(t.next.Volume(v.Key()), v); err != nil {
		return err
	}

	t.putVolume(v, v.NodeID)
	return nil
}

// RequestConversion starts a VolumeConversion of a directory or a named volume at a user's request.
type RequestConversion struct {
	RequestID  string
	Key        string
	Conversion VolumeConversion
	Time       int64
}

func (c RequestConversion) info() commandInfo {
	return commandInfo{kind: "RequestConversion", level: feature.VolumeConversion, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c RequestConversion) validate() error {
	var capacityMB *int64
	if c.Conversion.Exact {
		capacityMB = &c.Conversion.CapacityMB
	}
	return validatePoolSettings(volumeError("convert", c.Key), capacityMB, &c.Conversion.Policy)
}

func (c RequestConversion) apply(t *tx) (any, error) {
	v, err := t.next.Convertible(c.Key)
	if err != nil {
		return nil, volumeError("convert", c.Key)(err)
	}

	t.requestConversion(v, c.Conversion)
	return Done{Index: t.index}, nil
}

// requestConversion stores a result of Convertible with a conversion, which replaces one that has not started to copy.
func (t *tx) requestConversion(v *Volume, c VolumeConversion) {
	c.Phase, c.Index, c.Measured = ConversionMeasuring, t.index, false
	if t.next.Volume(v.Key()) == nil {
		t.ensureNamespace(v.Namespace)
		t.claimVolume(v.Key(), v.Namespace)
	}

	v.Conversion, v.ConversionFailed, v.Problem = &c, false, ""
	t.putVolume(v)
}

// convertForJob requests the conversion of the directories for which a request of a new version states settings.
func (t *tx) convertForJob(j *Job, g *TaskGroup, before, r *VolumeRequest) {
	if t.next.meta.Level < feature.VolumeConversion || j.Stop || !r.ConfiguresPool() {
		return
	}

	for _, name := range r.Names(g.MaxCount()) {
		v, err := t.next.Convertible(t.next.VolumeKey(j.Namespace, name, false))
		if err == nil && v.Namespace == j.Namespace && j.needsConversion(v, before, r) {
			c := VolumeConversion{Cause: ConvertForJob, CapacityMB: r.CapacityMB, Policy: r.Policy()}
			t.requestConversion(v, c)
		}
	}
}

// Operations of AdvanceConversion.
const (
	ConversionRequest = "request" // the volumes get ConversionStep.Conversion
	ConversionStop    = "stop"    // the conversion enters ConversionStopping
	ConversionCopy    = "copy"    // it enters ConversionCopying, and the volumes get ConversionStep.Pool
	ConversionEnd     = "end"     // it is complete, or is given up because of Problem
)

// AdvanceConversion applies one decision of the leader to directories that are converted together. It has no effect if
// one of them has changed since.
type AdvanceConversion struct {
	Term    uint64
	Op      string
	Steps   []ConversionStep
	Problem string `json:",omitempty"` // becomes Volume.Problem
	Failed  bool   `json:",omitempty"` // becomes Volume.ConversionFailed
	Time    int64
}

// ConversionStep is the part of an AdvanceConversion for one volume.
type ConversionStep struct {
	Volume     VolumeRef         // ModifyIndex is 0 for a named volume
	Conversion *VolumeConversion `json:",omitempty"`
	Pool       *PoolVolume       `json:",omitempty"`
}

func (c AdvanceConversion) info() commandInfo {
	return commandInfo{kind: "AdvanceConversion", level: feature.VolumeConversion, at: c.Time, leader: true,
		term: c.Term}
}

func (c AdvanceConversion) apply(t *tx) (any, error) {
	var volumes []*Volume
	for _, step := range c.Steps {
		v := c.subject(t, step)
		if v == nil {
			return Done{Index: t.index}, nil
		}
		volumes = append(volumes, v)
	}

	for i, v := range volumes {
		switch c.Op {
		case ConversionRequest:
			t.requestConversion(v, *c.Steps[i].Conversion)
		case ConversionStop:
			t.stopForCopy(v, fmt.Sprintf("volume %q is being converted", v.Name))
			t.putVolume(v.inPhase(ConversionStopping))
		case ConversionCopy:
			if err := t.copyIntoPool(v.inPhase(ConversionCopying), c.Steps[i].Pool); err != nil {
				t.endConversion(v, err.Error(), true)
			}
		case ConversionEnd:
			t.endConversion(v, c.Problem, c.Failed)
		}
	}
	return Done{Index: t.index}, nil
}

// subject returns a copy of the volume of a step, or nil if the step does not apply to it.
func (c AdvanceConversion) subject(t *tx, step ConversionStep) *Volume {
	v := t.next.Volume(step.Volume.Key)
	if c.Op == ConversionRequest {
		v, _ = t.next.Convertible(step.Volume.Key) // nil after an error
	}

	switch {
	case v == nil || v.ModifyIndex != step.Volume.ModifyIndex:
		return nil
	case c.Op == ConversionRequest && step.Conversion == nil, c.Op != ConversionRequest && v.Conversion == nil:
		return nil
	case c.Op == ConversionCopy && (step.Pool == nil || len(t.next.VolumeUsers(v)) > 0):
		return nil
	}
	return new(*v)
}

// inPhase returns a copy of a volume whose conversion has entered a phase.
func (v *Volume) inPhase(phase string) *Volume {
	next := *v
	next.Conversion = new(*v.Conversion)
	next.Conversion.Phase, next.Conversion.Measured = phase, false
	return &next
}

// endConversion stores a copy of a volume without its conversion, which lets allocations use it again.
func (t *tx) endConversion(v *Volume, problem string, failed bool) {
	v.Conversion, v.ConversionFailed = nil, failed
	if problem != "" {
		v.Problem = truncate(problem, maxTextBytes)
	}
	if v.Pool != nil {
		v.Size = nil
	}
	t.putVolume(v)
}

// NoteDirectorySize records the measurement of a directory, or ends its conversion because there is none. It has no
// effect if the volume has changed since the node was asked.
type NoteDirectorySize struct {
	Term    uint64
	Volume  VolumeRef
	Size    DirectorySize
	Problem string `json:",omitempty"`
	Time    int64
}

func (c NoteDirectorySize) info() commandInfo {
	return commandInfo{kind: "NoteDirectorySize", level: feature.VolumeConversion, at: c.Time, leader: true,
		term: c.Term}
}

func (c NoteDirectorySize) apply(t *tx) (any, error) {
	old := t.next.Volume(c.Volume.Key)
	if old == nil || old.ModifyIndex != c.Volume.ModifyIndex {
		return Done{Index: t.index}, nil
	}

	v := *old
	if c.Problem != "" {
		t.endConversion(&v, c.Problem, true)
		return Done{Index: t.index}, nil
	}

	v.Size = &c.Size
	if v.Conversion != nil {
		v.Conversion = new(*v.Conversion)
		v.Conversion.Measured = true
	}
	t.putVolume(&v)
	return Done{Index: t.index}, nil
}
