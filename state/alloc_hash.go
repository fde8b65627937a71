package state

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// hash returns the XXH64 hash of all fields, which is used to detect diverged servers. Unlike other rows, allocations
// are not encoded as JSON first, because there may be a million of them.
func (a *Alloc) hash() uint64 {
	var stack [1024]byte // the helpers return the slice, so it stays on the stack
	b := hashText(stack[:0], a.ID)
	b = hashGroup(b, a.AllocGroup)
	b = hashText(b, a.NodeID, a.NodeName)
	b = hashNumber(b, int64(a.Index))
	b = hashText(b, a.Name)
	b = hashNumber(b, int64(len(a.Ports)))
	for i := range a.Ports {
		p := &a.Ports[i]
		b = hashText(b, p.Label, p.HostIP, p.AllocIP)
		b = hashNumber(b, int64(p.HostPort), int64(p.To))
		if p.Protocol != "" {
			b = hashText(b, p.Protocol)
		}
	}
	b = hashText(b, a.DesiredStatus, a.DesiredDescription)
	b = hashFlag(b, a.Migrate)
	if a.Health != HealthUnsaid { // rows of older levels keep their hashes
		b = hashNumber(b, int64(a.Health))
	}
	b = hashText(b, a.ClientStatus, a.ClientDescription)
	b = hashFlag(b, a.TaskStates.IsZero())
	if s := a.TaskStates.shape; s != nil {
		b = hashNumber(b, int64(s.hash))
		b = hashNumber(b, a.TaskStates.times...)
	}
	b = hashNumber(b, int64(a.ReportBoot), int64(a.ReportSeq), a.ClientModifyTime)
	b = hashText(b, a.PreviousAllocation, a.NextAllocation)
	b = hashNumber(b, int64(len(a.RescheduleEvents)))
	for i := range a.RescheduleEvents {
		e := &a.RescheduleEvents[i]
		b = hashText(b, e.PrevAllocID, e.PrevNodeID)
		b = hashNumber(b, e.Time, e.Delay)
	}
	b = hashNumber(b, a.CreateTime, int64(a.CreateIndex), int64(a.ModifyIndex))
	if a.NoShutdownDelay {
		b = hashFlag(b, true)
	}
	if a.Slot > 0 {
		b = hashNumber(b, -int64(a.Slot))
	}
	if a.PrepareFirst {
		b = hashText(b, "prepare")
	}
	if a.Fenced {
		b = hashText(b, "fenced")
	}
	if a.DesiredTime != 0 || a.RestartTime != 0 {
		b = hashText(hashNumber(b, a.DesiredTime, a.RestartTime), "times")
	}
	if c := a.DesiredCause; c != nil {
		b = hashNumber(hashText(b, string(c.Code)), int64(c.Version))
	}
	if p := a.Preemption; p != nil {
		b = hashNumber(b, int64(len(p.PreemptedAllocations)), int64(len(p.AwaitedAllocations)))
		b = hashText(b, p.PreemptedAllocations...)
		b = hashText(b, p.AwaitedAllocations...)
		b = hashText(b, p.PreemptedByAllocation)
	}
	return xxhash.Sum64(b)
}

func hashGroup(b []byte, g *AllocGroup) []byte {
	b = hashText(b, g.Namespace, g.JobID, g.JobType, g.TaskGroup)
	r := &g.Resources
	b = hashNumber(b, int64(g.JobVersion), int64(g.Priority), int64(r.CPU), int64(r.MemoryMB), int64(r.MemoryMaxMB),
		int64(r.DiskMB))
	b = hashNumber(b, int64(len(r.Cores)), int64(len(r.Devices)))
	for _, core := range r.Cores {
		b = hashNumber(b, int64(core))
	}
	for i := range r.Devices {
		d := &r.Devices[i]
		b = hashText(b, d.Vendor, d.Type, d.Name)
		b = hashNumber(b, int64(len(d.IDs)))
		b = hashText(b, d.IDs...)
	}
	if g.Canary {
		b = hashFlag(b, true)
	}
	if g.Singleton {
		b = hashText(b, "singleton")
	}
	if g.InPlace > 0 {
		b = hashNumber(b, int64(g.InPlace))
	}
	if g.VariablesIndex > 0 {
		b = hashText(hashNumber(b, int64(g.VariablesIndex)), "variables")
	}
	if g.Size != nil {
		b = hashNumber(hashText(b, "size"), int64(g.Size.Index))
		b = hashSizes(hashSizes(b, g.Size.Tasks), g.Size.Held)
	}
	return b
}

func hashSizes(b []byte, sizes []TaskSize) []byte {
	b = hashNumber(b, int64(len(sizes)))
	for _, s := range sizes {
		b = hashNumber(hashText(b, s.Task), int64(s.CPU), int64(s.MemoryMB), int64(s.MemoryMaxMB))
	}
	return b
}

// hashText appends length-prefixed strings, so that adjacent values cannot be confused.
func hashText(b []byte, texts ...string) []byte {
	for _, s := range texts {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(s))), s...)
	}
	return b
}

func hashNumber(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.LittleEndian.AppendUint64(b, uint64(n))
	}
	return b
}

func hashFlag(b []byte, set bool) []byte {
	if set {
		return hashNumber(b, 1)
	}
	return hashNumber(b, 0)
}
