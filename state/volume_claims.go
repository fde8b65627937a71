package state

import (
	"fmt"
	"slices"
)

// claimsLevel is the cluster level from which allocations on a down node keep their volumes.
const claimsLevel = 4

// declaredLost reports whether an operator has said that nothing runs on the node any more.
func (n *Node) declaredLost() bool {
	return n.Status == NodeStatusDown && n.StatusDescription == lostByOperator || n.Removed()
}

// mayRun reports whether the allocation may still be running. A node that is down may only be partitioned, so that
// lasts until the node confirms the stop or an operator declares it lost. Below claimsLevel it equals Holds.
func (s *Snapshot) mayRun(a *Alloc) bool {
	if a.TerminalClient() || s.meta.Level < claimsLevel {
		return s.Holds(a)
	}
	n := s.Node(a.NodeID)
	return n != nil && !n.declaredLost()
}

// ClaimsVolume reports whether an allocation may still be writing to a volume, or using one that an operator created.
// Its row is the claim: neither a purge nor garbage collection removes it, although they remove its job.
func (s *Snapshot) ClaimsVolume(a *Alloc) bool {
	return s.mayRun(a) && slices.ContainsFunc(s.volumeRequests(a), func(r VolumeRequest) bool {
		return !r.ReadOnly || s.Volume(s.keyOf(a, &r)) != nil
	})
}

// volumeRequests are those of the job version that an allocation runs.
func (s *Snapshot) volumeRequests(a *Alloc) []VolumeRequest {
	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || j.Group(a.TaskGroup) == nil {
		return nil
	}
	return s.VolumeRequests(j, j.Group(a.TaskGroup))
}

// SingleWriter reports whether the request is for write access that excludes all other writers.
func (r *VolumeRequest) SingleWriter() bool { return !r.ReadOnly && r.AccessMode == exclusiveWriter }

// VolumeWriter is an allocation that may be writing to a volume.
type VolumeWriter struct {
	Alloc     *Alloc
	Exclusive bool // it has asked to be the only writer
}

// appendWriter adds an allocation to the writers of a volume, if it is one.
func (s *Snapshot) appendWriter(writers []VolumeWriter, a *Alloc, volume string) []VolumeWriter {
	requests := s.volumeRequests(a)
	for i := range requests {
		if r := &requests[i]; !r.ReadOnly && s.keyOf(a, r) == volume {
			writers = append(writers, VolumeWriter{Alloc: a, Exclusive: r.SingleWriter()})
		}
	}
	return writers
}

// localWriters lists the writers of a volume on one node.
func (s *Snapshot) localWriters(nodeID, volume string) (writers []VolumeWriter) {
	for a := range s.AllocsByNode(nodeID) {
		if s.mayRun(a) {
			writers = s.appendWriter(writers, a, volume)
		}
	}
	return writers
}

// SharedWriters lists the writers of a volume on all nodes that have it on a network file system. It looks at every
// job, so callers keep the result.
func (s *Snapshot) SharedWriters(volume string) (writers []VolumeWriter) {
	if s.meta.Level < claimsLevel {
		return nil
	}
	for k := range s.JobsOfAllocs() {
		if !slices.ContainsFunc(s.JobVersions(k.Namespace, k.ID), (*Job).hasVolumes) {
			continue
		}
		for a := range s.AllocsByJob(k.Namespace, k.ID) {
			if s.mayRun(a) && s.Node(a.NodeID).HostVolumes[volume].Shared {
				writers = s.appendWriter(writers, a, volume)
			}
		}
	}
	return writers
}

// WriterTrouble says which of a volume's writers excludes one more; nil if none does. exclusive is set if the new
// writer must be the only one. Allocations in ends are taken to have stopped. The text is for a namespace.
func (s *Snapshot) WriterTrouble(
	namespace, volume string, exclusive bool, writers []VolumeWriter, ends ...*Alloc,
) *VolumeTrouble {
	for _, w := range writers {
		if (exclusive || w.Exclusive) && !isAmong(ends, w.Alloc) {
			return s.writtenBy(namespace, volumeName(volume), w.Alloc)
		}
	}
	return nil
}

func (s *Snapshot) writtenBy(namespace, volume string, a *Alloc) *VolumeTrouble {
	writer := a.nameFor(namespace)
	if n := s.Node(a.NodeID); n.Status != NodeStatusReady {
		return &VolumeTrouble{
			fmt.Sprintf("volume %q takes one writer, and %s may still be running on node %s, which is %s", volume,
				writer, n.Name, n.Status),
			releaseAdvice(n),
		}
	}
	text := fmt.Sprintf("volume %q is written to by %s, and takes one writer", volume, writer)
	if a.TerminalDesired() {
		return &VolumeTrouble{text, "wait until " + writer + " has stopped"}
	}
	if j := s.Job(a.Namespace, a.JobID); j != nil && j.Version != a.JobVersion && a.Namespace == namespace {
		if g := j.Group(a.TaskGroup); g != nil && (g.Update.Canary > 0 || !g.Alone()) {
			return &VolumeTrouble{text, "remove canary and max_surge from the update block of group " + g.Name}
		}
	}
	return &VolumeTrouble{text, "stop that, or lower the count"}
}

// releaseAdvice says how the claims on an unreachable node end.
func releaseAdvice(n *Node) string {
	return fmt.Sprintf("bring node %s back or, once it is powered off, release its volumes: drover node lost %[1]s",
		n.Name)
}
