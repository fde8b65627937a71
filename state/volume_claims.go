package state

import (
	"fmt"
	"slices"
	"strings"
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
	namespace, volume string, exclusive bool, writers []VolumeWriter, stopping ...*Alloc,
) *VolumeTrouble {
	for _, w := range writers {
		if (exclusive || w.Exclusive) && !containsAlloc(stopping, w.Alloc) {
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

// VolumeTrouble is why a node cannot give an allocation a volume now, and what would help.
type VolumeTrouble struct{ Text, Remedy string }

// VolumeTrouble finds what is wrong with a volume that an allocation of a job's group asks a node for; nil is nothing.
// Whether the node's configuration has it is not asked here. The referee asks again what the planner asked. What ends
// before does not count.
func (s *Snapshot) VolumeTrouble(n *Node, k JobKey, group string, index int, r *VolumeRequest,
	stopping ...*Alloc) *VolumeTrouble {
	name := r.SourceOf(index)
	key := s.VolumeKey(k.Namespace, name, r.Named())
	if no := s.keyTrouble(n, k.Namespace, key, r); no != nil {
		return no
	}
	v := s.Volume(key)
	if v == nil || v.Deleted {
		v = &Volume{NodeID: n.ID}
	}
	switch {
	case v.NodeID != "" && v.Copy != nil:
		return &VolumeTrouble{fmt.Sprintf("volume %q is being copied to node %s", name, s.nodeName(v.Copy.NodeID)),
			"wait until it is there: drover volume status " + name}
	case v.NodeID != n.ID:
		return s.volumeAway(v)
	}
	mode := r.accessTo(v)
	switch {
	case mode != "" && len(v.AccessModes) > 0 && !slices.Contains(v.AccessModes, mode):
		return &VolumeTrouble{fmt.Sprintf("volume %q does not allow %s", name, mode),
			"set access_mode to " + strings.Join(v.AccessModes, " or ")}
	case strings.HasSuffix(mode, "-reader-only") && !r.ReadOnly:
		return &VolumeTrouble{fmt.Sprintf("volume %q is for reading only", name), "set read_only = true"}
	case r.ReadOnly:
		return nil
	}
	return s.otherWriter(n, key, mode == exclusiveWriter, k, slot{group, index}, stopping)
}

// keyTrouble says why a node cannot mount what a name means in a namespace.
func (s *Snapshot) keyTrouble(n *Node, namespace, key string, r *VolumeRequest) *VolumeTrouble {
	if s.meta.Level < ownersLevel {
		return nil
	}
	name, v := volumeName(key), s.Volume(key)
	exists, offered := n.HostVolumes[name]
	switch {
	case v == nil && key != name && offered && !exists.Made && !r.Named():
		return &VolumeTrouble{fmt.Sprintf("host volume %q is not shared with namespace %q", name, namespace),
			fmt.Sprintf("have its owner run: drover volume share %s --with %s", name, namespace)}
	case v != nil && slices.Contains(v.Old, VolumeDir{n.ID, namedDirPrefix + n.ID}):
		return &VolumeTrouble{fmt.Sprintf("volume %q is being deleted", name), "wait until it is gone"}
	case n.Level < ownersLevel && r.Named() && s.needsScope(namespace, key, r):
		return &VolumeTrouble{fmt.Sprintf("the agent is too old to keep volume %q apart from other namespaces", name),
			"upgrade the agent"}
	}
	return nil
}

// otherWriter says which allocation on a node excludes one more writer of a volume.
func (s *Snapshot) otherWriter(n *Node, name string, exclusive bool, k JobKey, own slot,
	stopping []*Alloc) *VolumeTrouble {
	_, offered := n.HostVolumes[name] // otherwise containers create it, and they cannot ask for an access mode
	switch {
	case s.meta.Level >= claimsLevel && offered:
		return s.WriterTrouble(k.Namespace, name, exclusive, s.localWriters(n.ID, name), stopping...)
	case s.meta.Level < claimsLevel && exclusive:
		if a := s.writer(n.ID, name, k, own, stopping); a != nil {
			return s.writtenBy(k.Namespace, name, a)
		}
	}
	return nil
}

// writer is an allocation that may write to a volume of a node, other than one in a job's slot and those that end. It
// is the rule below claimsLevel.
func (s *Snapshot) writer(nodeID, volume string, k JobKey, own slot, stopping []*Alloc) *Alloc {
	for a := range s.AllocsByNode(nodeID) {
		if !s.Holds(a) || k == (JobKey{a.Namespace, a.JobID}) && own == (slot{a.TaskGroup, a.Index}) ||
			containsAlloc(stopping, a) {
			continue
		}
		if r, uses := s.use(a, volume); uses && !r.ReadOnly {
			return a
		}
	}
	return nil
}

// accessTo is the access mode of a request to a volume: the only one that the volume has, where the job names none.
func (r *VolumeRequest) accessTo(v *Volume) string {
	if r.AccessMode == "" && len(v.AccessModes) == 1 {
		return v.AccessModes[0]
	}
	return r.AccessMode
}

// volumeAway says where a volume is.
func (s *Snapshot) volumeAway(v *Volume) *VolumeTrouble {
	if v.NodeID == "" {
		return &VolumeTrouble{fmt.Sprintf("volume %q is not made yet", v.Name), "see drover volume status " + v.Name}
	}
	text := fmt.Sprintf("volume %q is on node %s", v.Name, s.nodeName(v.NodeID))
	remedy := "make room there"
	if n := s.Node(v.NodeID); n != nil && n.Status != NodeStatusReady {
		return &VolumeTrouble{text + ", which is " + n.Status, "bring node " + n.Name + " back"}
	} else if n != nil && n.Eligibility != NodeEligible {
		text += ", which takes no new work"
	}
	return &VolumeTrouble{text, remedy + ", or move it: drover volume move " + v.Name + " --to NODE"}
}

// checkVolumes asks the same of every volume of an allocation that is to be placed.
func (v *planVerifier) checkVolumes(n *Node, index int, stopping []*Alloc) string {
	k := JobKey{v.job.Namespace, v.job.ID}
	for i := range v.volumes {
		if no := v.tx.next.VolumeTrouble(n, k, v.group.Name, index, &v.volumes[i], stopping...); no != nil {
			return no.Text
		}
		if no := v.checkShared(n, index, &v.volumes[i], stopping); no != nil {
			return no.Text
		}
	}
	return ""
}

// checkShared looks for writers of a shared volume on other nodes.
func (v *planVerifier) checkShared(n *Node, index int, request *VolumeRequest, stopping []*Alloc) *VolumeTrouble {
	s := v.tx.next
	name := s.VolumeKey(v.job.Namespace, request.SourceOf(index), request.Named())
	if request.ReadOnly || !n.HostVolumes[name].Shared {
		return nil
	}
	// Only an exclusive writer is excluded by the allocations that its own record has placed.
	writers, known := v.writers[name]
	if !known || request.SingleWriter() {
		writers = s.SharedWriters(name)
		if v.writers == nil {
			v.writers = map[string][]VolumeWriter{}
		}
		v.writers[name] = writers
	}
	return s.WriterTrouble(v.job.Namespace, name, request.SingleWriter(), writers, stopping...)
}
