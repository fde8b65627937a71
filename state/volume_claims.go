package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// declaredLost reports whether an operator has confirmed that nothing runs on the node any more.
func (n *Node) declaredLost() bool {
	return n.downBecause(cause.DeclaredLost) || n.Removed()
}

// mayRun reports whether the allocation may still be running. A node that is down may only be partitioned, so that
// lasts until the node confirms the stop or an operator declares it lost. A singleton may run until it is fenced.
// Below feature.VolumeClaims it equals Holds.
func (s *Snapshot) mayRun(a *Alloc) bool {
	if a.TerminalClient() || s.meta.Level < feature.VolumeClaims {
		return s.Holds(a)
	}
	n := s.Node(a.NodeID)
	if a.Singleton {
		return n != nil && !a.Fenced
	}
	return n != nil && !n.declaredLost()
}

// ClaimsVolume reports whether an allocation may still be writing to a volume, or using one that an operator created.
// Its row is the claim: neither a purge nor garbage collection removes it, although they remove its job.
func (s *Snapshot) ClaimsVolume(a *Alloc) bool {
	return s.mayRun(a) && slices.ContainsFunc(s.volumeRequests(a), func(r VolumeRequest) bool {
		return !r.ReadOnly || s.Volume(s.volumeKeyOf(a, &r)) != nil
	})
}

// volumeRequests returns the volume requests of the job version that an allocation runs.
func (s *Snapshot) volumeRequests(a *Alloc) []VolumeRequest {
	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || j.Group(a.TaskGroup) == nil {
		return nil
	}
	return s.VolumeRequests(j, j.Group(a.TaskGroup))
}

// SingleWriter reports whether the request is for write access that excludes all other writers.
func (r *VolumeRequest) SingleWriter() bool {
	return !r.ReadOnly && (r.AccessMode == exclusiveWriter || r.AccessMode == multiNodeSingleWriter)
}

// VolumeWriter is an allocation that may be writing to a volume.
type VolumeWriter struct {
	Alloc     *Alloc
	Exclusive bool // it must be the only writer
}

// appendWriter adds an allocation to the writers of a volume, if it is one.
func (s *Snapshot) appendWriter(writers []VolumeWriter, a *Alloc, volume string) []VolumeWriter {
	requests := s.volumeRequests(a)
	for i := range requests {
		if r := &requests[i]; !r.ReadOnly && s.volumeKeyOf(a, r) == volume {
			exclusive := r.SingleWriter() || a.Singleton && s.SingletonExcludes(s.Volume(volume), r)
			writers = append(writers, VolumeWriter{Alloc: a, Exclusive: exclusive})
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

// SharedWriters lists the writers of a volume on all nodes that have it on a network file system. It scans every job,
// so callers should cache the result.
func (s *Snapshot) SharedWriters(volume string) (writers []VolumeWriter) {
	if s.meta.Level < feature.VolumeClaims {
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

// WriterTrouble returns the conflict between a new writer and the volume's existing writers, or nil. exclusive is set
// if the new writer must be the only one. Allocations in stopping are treated as stopped. The text names only
// allocations in the given namespace.
func (s *Snapshot) WriterTrouble(
	namespace, volume string, exclusive bool, writers []VolumeWriter, stopping ...*Alloc,
) *VolumeTrouble {
	for _, w := range writers {
		if (exclusive || w.Exclusive) && !containsAlloc(stopping, w.Alloc) {
			return s.describeWriter(namespace, volumeName(volume), w.Alloc)
		}
	}
	return nil
}

func (s *Snapshot) describeWriter(namespace, volume string, a *Alloc) *VolumeTrouble {
	writer := a.nameFor(namespace)
	if n := s.Node(a.NodeID); n.Status != NodeStatusReady {
		return &VolumeTrouble{
			fmt.Sprintf("volume %q allows only one writer, and %s may still be running on node %s, which is %s", volume,
				writer, n.Name, n.Status),
			releaseAdvice(n),
		}
	}
	text := fmt.Sprintf("volume %q is in use by %s and allows only one writer", volume, writer)
	if a.TerminalDesired() {
		return &VolumeTrouble{text, "wait until " + writer + " has stopped"}
	}
	if j := s.Job(a.Namespace, a.JobID); j != nil && j.Version != a.JobVersion && a.Namespace == namespace {
		if g := j.Group(a.TaskGroup); g != nil && (g.Update.Canary > 0 || !g.Alone()) {
			return &VolumeTrouble{text, "remove canary and max_surge from the update block of group " + g.Name}
		}
	}
	if a.Singleton {
		return &VolumeTrouble{text, "lower the count, set per_alloc or read_only, or let the singleton share the " +
			`volume with access_mode = "single-node-multi-writer"`}
	}
	return &VolumeTrouble{text, "stop that allocation, or lower the count"}
}

// releaseAdvice explains how to release the volume claims on an unreachable node.
func releaseAdvice(n *Node) string {
	return fmt.Sprintf("bring node %s back or, once it is powered off, release its volumes: %s", n.Name,
		wording.Command("node lost", "", n.Name))
}

// VolumeTrouble describes why a volume is unavailable to an allocation, and how to fix that.
type VolumeTrouble struct{ Text, Remedy string }

// VolumeTrouble returns why an allocation of a job's group cannot use a volume on a node, or nil if it can. It does not
// check whether the node's configuration has the volume. Both the scheduler and the plan verifier call it. Allocations
// in stopping are treated as stopped.
func (s *Snapshot) VolumeTrouble(n *Node, k JobKey, group string, index int, r *VolumeRequest,
	stopping ...*Alloc) *VolumeTrouble {
	name := r.SourceOf(index)
	key := s.VolumeKey(k.Namespace, name, r.Named())
	awaited := cmp.Or(s.requestRestoreTrouble(n, k.Namespace, key, r), s.dataTrouble(key),
		s.pendingTrouble(key, n.ID), s.interpolatedImageTrouble(n, k, group, index, r), s.creationTrouble(n, key, r),
		s.conversionTrouble(key))
	if conflict := cmp.Or(s.scopeConflict(n, k.Namespace, key, r), awaited); conflict != nil {
		return conflict
	}
	v := s.Volume(key)
	if v != nil && v.Pool != nil {
		if trouble := s.poolTrouble(n, v, r); trouble != nil || r.At != "" {
			return trouble
		}
	} else if r.At != "" {
		return &VolumeTrouble{fmt.Sprintf("volume %q is not a pool volume, so it has no snapshots", name),
			"convert it with `drover volume convert`, or remove `at`"}
	}
	if v != nil && v.Remote() {
		return s.remoteTrouble(n, v, r, stopping)
	}
	if v == nil || v.Deleted {
		v = &Volume{NodeID: n.ID}
	}
	switch {
	case v.NodeID != "" && v.Copy != nil:
		return &VolumeTrouble{fmt.Sprintf("volume %q is being copied to node %s", name, s.nodeName(v.Copy.NodeID)),
			"wait for the move to finish: " + wording.Command("volume status", k.Namespace, name)}
	case !v.mountableOn(n.ID, r):
		return s.volumeElsewhere(v)
	}
	mode := r.accessMode(v)
	if conflict := modeTrouble(v, name, mode, r); conflict != nil || r.ReadOnly {
		return conflict
	}
	return s.writerConflict(n, key, s.writesAlone(v, r, k, group), k, slot{group, index}, stopping)
}

// modeTrouble returns why a volume does not permit a request with the given access mode, or nil.
func modeTrouble(v *Volume, name, mode string, r *VolumeRequest) *VolumeTrouble {
	switch {
	case mode != "" && len(v.AccessModes) > 0 && !slices.Contains(v.AccessModes, mode):
		return &VolumeTrouble{fmt.Sprintf("volume %q does not allow %s", name, mode),
			"set access_mode to " + strings.Join(v.AccessModes, " or ")}
	case strings.HasSuffix(mode, "-reader-only") && !r.ReadOnly:
		return &VolumeTrouble{fmt.Sprintf("volume %q is read-only", name), "set read_only = true"}
	}
	return nil
}

// scopeConflict returns why a node cannot mount the volume that a name resolves to in a namespace, or nil.
func (s *Snapshot) scopeConflict(n *Node, namespace, key string, r *VolumeRequest) *VolumeTrouble {
	if s.meta.Level < feature.VolumeOwners {
		return nil
	}
	name, v := volumeName(key), s.Volume(key)
	host, offered := n.HostVolumes[BareVolumeKey(name)]
	switch {
	case v == nil && key != BareVolumeKey(name) && offered && !host.Made && !r.Named():
		return &VolumeTrouble{fmt.Sprintf("host volume %q is not shared with namespace %q", name, namespace),
			fmt.Sprintf("ask its owner to run: drover volume share %s --with %s", wording.ShellQuote(name), namespace)}
	case v != nil && slices.Contains(v.Old, VolumeDir{n.ID, namedDirPrefix + n.ID}):
		return &VolumeTrouble{fmt.Sprintf("volume %q is being deleted", name), "wait for the deletion to finish"}
	case n.Level < feature.VolumeOwners && r.Named() && s.needsScope(namespace, key, r):
		return &VolumeTrouble{fmt.Sprintf("the agent is too old to isolate volume %q from other namespaces", name),
			"upgrade the agent"}
	}
	return nil
}

// writerConflict returns the conflict between a new writer and the volume's writers on a node, or nil.
func (s *Snapshot) writerConflict(n *Node, name string, exclusive bool, k JobKey, own slot,
	stopping []*Alloc) *VolumeTrouble {
	_, offered := n.HostVolumes[name] // otherwise it is a Docker volume, which has no access mode
	if v := s.Volume(name); v != nil && v.Pool != nil {
		offered = true
	}
	switch {
	case s.meta.Level >= feature.VolumeClaims && offered:
		return s.WriterTrouble(k.Namespace, name, exclusive, s.localWriters(n.ID, name), stopping...)
	case s.meta.Level < feature.VolumeClaims && exclusive:
		if a := s.legacyWriter(n.ID, name, k, own, stopping); a != nil {
			return s.describeWriter(k.Namespace, name, a)
		}
	}
	return nil
}

// legacyWriter returns an allocation that may write to a volume on a node, ignoring the given slot and stopping
// allocations. It implements the rule below feature.VolumeClaims.
func (s *Snapshot) legacyWriter(nodeID, volume string, k JobKey, own slot, stopping []*Alloc) *Alloc {
	for a := range s.AllocsByNode(nodeID) {
		if !s.Holds(a) || k == (JobKey{a.Namespace, a.JobID}) && own == (slot{a.TaskGroup, a.Index}) ||
			containsAlloc(stopping, a) {
			continue
		}
		if r, uses := s.volumeUse(a, volume); uses && !r.ReadOnly {
			return a
		}
	}
	return nil
}

// accessMode returns the request's access mode. If the job sets none and the volume has exactly one, it returns that.
func (r *VolumeRequest) accessMode(v *Volume) string {
	if r.AccessMode == "" && len(v.AccessModes) == 1 {
		return v.AccessModes[0]
	}
	return r.AccessMode
}

// rejoinRemedy says how to get the data of a volume whose node was removed.
func (s *Snapshot) rejoinRemedy(v *Volume) string { return "rejoin node " + s.nodeName(v.NodeID) }

// volumeElsewhere explains that a volume is on another node or has not been created yet.
func (s *Snapshot) volumeElsewhere(v *Volume) *VolumeTrouble {
	if v.NodeID == "" {
		return &VolumeTrouble{fmt.Sprintf("volume %q has not been created yet", v.Name),
			"see " + wording.Command("volume status", v.Namespace, v.Name)}
	}
	text := fmt.Sprintf("volume %q is on node %s", v.Name, s.nodeName(v.NodeID))
	remedy := "free up capacity on that node"
	if s.WasRemoved(v.NodeID) {
		return &VolumeTrouble{text + ", which was removed", s.rejoinRemedy(v) + s.orRecover(v)}
	}
	if n := s.Node(v.NodeID); n != nil && n.Status != NodeStatusReady {
		return &VolumeTrouble{text + ", which is " + n.Status, "bring node " + n.Name + " back online" + s.orRecover(v)}
	} else if n != nil && n.Eligibility != NodeEligible {
		text += ", which is ineligible for scheduling"
	}
	return &VolumeTrouble{text,
		remedy + ", or move the volume: " + wording.Command("volume move", v.Namespace, v.Name) + " --to NODE"}
}

// checkVolumes checks all volumes of an allocation to be placed. It returns the reason for rejecting it, or "".
func (v *planVerifier) checkVolumes(n *Node, index int, stopping []*Alloc) string {
	k := JobKey{v.job.Namespace, v.job.ID}
	for i := range v.volumes {
		if conflict := v.tx.next.VolumeTrouble(n, k, v.group.Name, index, &v.volumes[i], stopping...); conflict != nil {
			return conflict.Text
		}
		if conflict := v.checkShared(n, index, &v.volumes[i], stopping); conflict != nil {
			return conflict.Text
		}
		if conflict := v.checkClaims(n, index, &v.volumes[i], stopping); conflict != nil {
			return conflict.Text
		}
	}
	return v.checkNewVolumes(n, index)
}

// checkShared looks for writers of a shared volume on other nodes.
func (v *planVerifier) checkShared(n *Node, index int, request *VolumeRequest, stopping []*Alloc) *VolumeTrouble {
	s := v.tx.next
	name := s.VolumeKey(v.job.Namespace, request.SourceOf(index), request.Named())
	if request.ReadOnly || !n.HostVolumes[name].Shared {
		return nil
	}
	// Only an exclusive writer conflicts with allocations placed by the same record, so other writers can use the
	// cache.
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

// VolumeClaim is the use of a remote volume by an allocation that may be running. Claims are derived from the
// allocations, so an allocation on an unreachable node keeps its claim.
type VolumeClaim struct {
	Alloc  *Alloc
	Writes bool
	Mode   string // the effective access mode, see RemoteAccessMode
}

// OneNode reports whether the claim excludes claims on other nodes.
func (c VolumeClaim) OneNode() bool { return strings.HasPrefix(c.Mode, "single-node-") }

// OneWriter reports whether the claim excludes other writers.
func (c VolumeClaim) OneWriter() bool {
	return c.Writes && slices.Contains([]string{"single-node-writer", exclusiveWriter, multiNodeSingleWriter}, c.Mode)
}

func (c VolumeClaim) restricts() bool { return c.OneNode() || c.OneWriter() }

// RemoteAccessMode returns the access mode with which a request uses a remote volume. If the job sets none, it is the
// volume's first mode that permits the request. A volume that lists no modes is shared without restrictions.
func (r *VolumeRequest) RemoteAccessMode(v *Volume) string {
	if r.AccessMode != "" {
		return r.AccessMode
	}
	for _, mode := range v.AccessModes {
		if r.ReadOnly || !strings.HasSuffix(mode, "-reader-only") {
			return mode
		}
	}
	if len(v.AccessModes) > 0 {
		return v.AccessModes[0]
	}
	return multiNodeMultiWriter
}

// ClaimsOf returns the claims of an allocation on a remote volume, one for each of its requests.
func (s *Snapshot) ClaimsOf(a *Alloc, v *Volume) []VolumeClaim {
	return s.appendClaims(nil, a, v, v.Key(), s.volumeRequests(a))
}

func (s *Snapshot) appendClaims(to []VolumeClaim, a *Alloc, v *Volume, key string, from []VolumeRequest) []VolumeClaim {
	for i := range from {
		if r := &from[i]; r.SourceOf(a.Index) == v.Name && s.volumeKeyOf(a, r) == key && s.claims(a, v) {
			to = append(to, VolumeClaim{Alloc: a, Writes: !r.ReadOnly, Mode: r.RemoteAccessMode(v)})
		}
	}
	return to
}

// claims reports whether an allocation that requests a remote volume may still be using it.
func (s *Snapshot) claims(a *Alloc, v *Volume) bool { return s.mayRun(a) && !s.csiReleased(a, v) }

// VolumeClaims lists the claims on a remote volume, beginning with those that exclude others. It scans every job, so
// callers should cache the result.
func (s *Snapshot) VolumeClaims(v *Volume) []VolumeClaim { return s.claimsByKey(v, v.Key()) }

func (s *Snapshot) claimsByKey(v *Volume, key string) []VolumeClaim {
	type groupVersion struct {
		version uint64
		group   string
	}
	mounts := func(j *Job) bool {
		return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return g.mayMountVolumes() })
	}
	var claims []VolumeClaim
	for k := range s.JobsOfAllocs() {
		if !slices.ContainsFunc(s.JobVersions(k.Namespace, k.ID), mounts) {
			continue
		}
		requests := map[groupVersion][]VolumeRequest{}
		for a := range s.AllocsByJob(k.Namespace, k.ID) {
			at := groupVersion{a.JobVersion, a.TaskGroup}
			if _, known := requests[at]; !known {
				requests[at] = s.volumeRequests(a)
			}
			claims = s.appendClaims(claims, a, v, key, requests[at])
		}
	}
	unrestricted := func(c VolumeClaim) bool { return !c.restricts() }
	return append(slices.DeleteFunc(slices.Clone(claims), unrestricted),
		slices.DeleteFunc(claims, VolumeClaim.restricts)...)
}

// remoteUsers returns the allocations that have a claim on a remote volume.
func (s *Snapshot) remoteUsers(v *Volume) (users []*Alloc) {
	seen := map[*Alloc]bool{}
	for _, c := range s.VolumeClaims(v) {
		if !seen[c.Alloc] {
			seen[c.Alloc] = true
			users = append(users, c.Alloc)
		}
	}
	return users
}

// remoteTrouble returns why a node cannot mount a remote volume, regardless of its other users, or nil.
func (s *Snapshot) remoteTrouble(n *Node, v *Volume, r *VolumeRequest, stopping []*Alloc) *VolumeTrouble {
	if v.Deleted {
		return &VolumeTrouble{fmt.Sprintf("volume %q is being deleted", v.Name), "wait for the deletion to finish"}
	}
	if n.Level < feature.RemoteVolumes {
		return &VolumeTrouble{fmt.Sprintf("the agent is too old to mount volume %q", v.Name), "upgrade the agent"}
	}
	if conflict := modeTrouble(v, v.Name, r.RemoteAccessMode(v), r); conflict != nil {
		return conflict
	}
	if v.CSI != nil {
		return s.csiTrouble(n, v, stopping)
	}
	return networkTrouble(n, v)
}

// ClaimTrouble returns the conflict between a request of an allocation on a node and the existing claims on a remote
// volume, or nil. claims is the result of VolumeClaims. Allocations in stopping are treated as stopped. The text names
// only allocations in the given namespace.
func (s *Snapshot) ClaimTrouble(n *Node, namespace string, v *Volume, r *VolumeRequest, claims []VolumeClaim,
	stopping ...*Alloc) *VolumeTrouble {
	own := VolumeClaim{Writes: !r.ReadOnly, Mode: r.RemoteAccessMode(v)}
	restricts := own.restricts()
	for _, c := range claims {
		switch {
		case !restricts && !c.restricts():
			return nil
		case containsAlloc(stopping, c.Alloc):
		case own.Writes && c.Writes && (own.OneWriter() || c.OneWriter()):
			return s.withCSIRemedy(s.describeWriter(namespace, v.Name, c.Alloc), v, c.Alloc)
		case c.Alloc.NodeID != n.ID && (own.OneNode() || c.OneNode()):
			return s.withCSIRemedy(s.describeOtherNode(namespace, v.Name, c.Alloc), v, c.Alloc)
		}
	}
	return nil
}

func (s *Snapshot) describeOtherNode(namespace, volume string, a *Alloc) *VolumeTrouble {
	user, n := a.nameFor(namespace), s.Node(a.NodeID)
	text := fmt.Sprintf("volume %q can be used on only one node at a time, and %s", volume, user)
	switch {
	case n.Status != NodeStatusReady:
		return &VolumeTrouble{fmt.Sprintf("%s may still be running on node %s, which is %s", text, n.Name, n.Status),
			releaseAdvice(n)}
	case a.TerminalDesired():
		return &VolumeTrouble{text + " is stopping on node " + n.Name, "wait until " + user + " has stopped"}
	}
	return &VolumeTrouble{text + " uses it on node " + n.Name,
		"stop that allocation, or use a multi-node access_mode in both jobs"}
}

// checkClaims checks a request for a remote volume against the claims on all nodes.
func (v *planVerifier) checkClaims(n *Node, index int, r *VolumeRequest, stopping []*Alloc) *VolumeTrouble {
	s := v.tx.next
	vol := s.Volume(s.VolumeKey(v.job.Namespace, r.SourceOf(index), r.Named()))
	if vol == nil || !vol.Remote() {
		return nil
	}
	// Only a restricting claim conflicts with allocations placed by the same record, so others can use the cache.
	claims, known := v.claims[vol]
	if own := (VolumeClaim{Writes: !r.ReadOnly, Mode: r.RemoteAccessMode(vol)}); !known || own.restricts() {
		claims = s.VolumeClaims(vol)
		if v.claims == nil {
			v.claims = map[*Volume][]VolumeClaim{}
		}
		v.claims[vol] = claims
	}
	return s.ClaimTrouble(n, v.job.Namespace, vol, r, claims, stopping...)
}
