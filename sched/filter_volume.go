package sched

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/locality"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// volumeFilter requires nodes that have the group's volumes. Once an allocation has written to a node-local volume, its
// slot is pinned to that node. On any other node a database would start empty.
type volumeFilter struct{}

func (volumeFilter) rejects(spec *groupSpec, n *candidateNode) (out []reason) {
	for i := range spec.volumes {
		if r := volumeReason(spec, &spec.volumes[i], n); r != nil {
			out = append(out, r)
		}
	}
	if r := newVolumesReason(spec, n); r != nil {
		out = append(out, r)
	}
	if r := volumeSetReason(spec, n); r != nil {
		out = append(out, r)
	}
	if n.layout == nil || n.slot == 0 {
		return out
	}
	if h, bound := n.layout.data[spec.group.Name][n.slot-1]; bound && h.Node.ID != n.node.ID {
		if _, follows := followingReason(spec, h.Volume, true, n); !follows {
			out = append(out, dataElsewhere{volume: h.Volume, node: h.Node, slot: n.slot})
		}
	}
	return out
}

// restoredElsewhere returns why a slot that is not tied to a node must not create a named volume on this one, or nil.
func restoredElsewhere(spec *groupSpec, v *state.VolumeRequest, n *candidateNode) reason {
	if !v.Named() || n.layout == nil || n.layout.snap == nil || state.OnEveryNode(spec.job.Type) {
		return nil
	}
	if _, bound := n.layout.data[spec.group.Name][n.slot-1]; bound || v.PerAlloc && n.slot == 0 {
		return nil
	}
	return asReason(poolplan.UnusedRestoreTrouble(n.layout.snap, volumeKey(spec, v, n), n.node.ID))
}

// volumeReason returns why a node cannot provide a volume, or nil if it can.
func volumeReason(spec *groupSpec, v *state.VolumeRequest, n *candidateNode) reason {
	if why := adoptionReason(spec, v, n); why != nil {
		return why
	}
	if why, follows := followingReason(spec, v.SourceOf(max(0, n.slot-1)), v.Named(), n); follows {
		return why
	}
	if why, pooled := poolReason(spec, v, n); pooled {
		return why
	}
	if why := restoredElsewhere(spec, v, n); why != nil {
		return why
	}
	return unpooledReason(spec, v, n)
}

func unpooledReason(spec *groupSpec, v *state.VolumeRequest, n *candidateNode) reason {
	if p := n.layout; p != nil && p.snap != nil && (n.slot > 0 || !v.PerAlloc) {
		k := keyOf(spec.job)
		if conflict := p.snap.VolumeTrouble(n.node, k, spec.group.Name, max(0, n.slot-1), v,
			n.stopped...); conflict != nil {
			return volumeConflict{*conflict}
		}
		if conflict := p.writerConflict(k.Namespace, volumeKey(spec, v, n), v, n); conflict != nil {
			return volumeConflict{*conflict}
		}
	}
	if remote := remoteVolume(spec, v, n); remote != nil {
		return n.layout.claimConflict(spec.job.Namespace, remote, v, n)
	}
	name := v.SourceOf(max(0, n.slot-1))
	volume, has := n.node.HostVolumes[volumeKey(spec, v, n)]
	if v.PerAlloc && n.slot == 0 { // no specific index, so any per_alloc volume matches
		name = v.Source + "[…]"
		if !has {
			volume, has = anyPerAllocVolume(v.Source, spec, n)
		}
	}
	switch {
	case !has && !createdOnDemand(spec, v, n):
		return noVolume{name, v.Type}
	case volume.ReadOnly && spec.group.Writes(v.Name):
		return readOnlyVolume{name, v.Name}
	}
	return nil
}

// createdOnDemand reports whether a request needs no volume on the node yet: it is for a named volume, or its tasks
// wait for one that is being created.
func createdOnDemand(spec *groupSpec, r *state.VolumeRequest, n *candidateNode) bool {
	if !r.Create || spec.volumeSnap == nil {
		return r.Named()
	}
	v := spec.volumeSnap.Volume(volumeKey(spec, r, n))
	return v != nil && v.Copy != nil && v.Copy.NodeID == n.node.ID
}

// withVolumes resolves the spec's volume names in a snapshot and returns the spec.
func (spec *groupSpec) withVolumes(snap *state.Snapshot) *groupSpec {
	spec.volumeSnap, spec.volumes = snap, snap.VolumeRequests(spec.job, spec.group)
	return spec
}

// volumeKey returns the key of the volume that a request refers to in the job's namespace.
func volumeKey(spec *groupSpec, v *state.VolumeRequest, n *candidateNode) string {
	name := v.SourceOf(max(0, n.slot-1))
	if spec.volumeSnap == nil {
		return name
	}
	return spec.volumeSnap.VolumeKey(spec.job.Namespace, name, v.Named())
}

// writerConflict returns the conflict, if any, with a writer of a shared volume on any node.
func (jl *jobLayout) writerConflict(namespace, name string, v *state.VolumeRequest,
	n *candidateNode) *state.VolumeTrouble {
	if v.ReadOnly || !n.node.HostVolumes[name].Shared {
		return nil
	}
	writers, known := jl.writers[name]
	if !known {
		if jl.writers == nil {
			jl.writers = map[string][]state.VolumeWriter{}
		}
		writers = jl.snap.SharedWriters(name)
		jl.writers[name] = writers
	}
	return jl.snap.WriterTrouble(namespace, name, v.SingleWriter(), writers, n.stopped...)
}

// remoteVolume returns the volume that a request refers to if it is not on a node, and otherwise nil.
func remoteVolume(spec *groupSpec, r *state.VolumeRequest, n *candidateNode) *state.Volume {
	if spec.volumeSnap == nil {
		return nil
	}
	if v := spec.volumeSnap.Volume(volumeKey(spec, r, n)); v != nil && v.Remote() {
		return v
	}
	return nil
}

// claimConflict returns the conflict, if any, with a claim on a remote volume on any node. jl may be nil.
func (jl *jobLayout) claimConflict(namespace string, v *state.Volume, r *state.VolumeRequest, n *candidateNode) reason {
	if jl == nil || jl.snap == nil || r.PerAlloc && n.slot == 0 {
		return nil
	}
	claims, known := jl.claims[v.Key()]
	if !known {
		if jl.claims == nil {
			jl.claims = map[string][]state.VolumeClaim{}
		}
		claims = jl.snap.VolumeClaims(v)
		jl.claims[v.Key()] = claims
	}
	return asReason(jl.snap.ClaimTrouble(n.node, namespace, v, r, claims, n.stopped...))
}

// volumesKey returns the pseudo job key under which jobs wait for a change to any volume. No quota has its name.
func volumesKey() state.JobKey { return state.JobKey{ID: "/volumes"} }

// usesVolumes reports whether a group of the job requests a volume.
func (o *outcome) usesVolumes() bool {
	return slices.ContainsFunc(o.groups, func(g groupOutcome) bool { return len(g.spec.volumes) > 0 })
}

// writerJobs returns the jobs that hold the shared and remote volumes considered during placement. When such a job
// stops, the volume may become free without a change on any node that the waiting job can use.
func (jl *jobLayout) writerJobs() (jobs []state.JobKey) {
	for _, writers := range jl.writers {
		for _, w := range writers {
			jobs = append(jobs, jobOf(w.Alloc))
		}
	}
	for _, claims := range jl.claims {
		for _, c := range claims {
			jobs = append(jobs, jobOf(c.Alloc))
		}
	}
	slices.SortFunc(jobs, compareKeys)
	return slices.Compact(jobs)
}

// anyPerAllocVolume returns a volume on the node that some index of a per_alloc group would mount.
func anyPerAllocVolume(source string, spec *groupSpec, n *candidateNode) (volume state.HostVolume, has bool) {
	usable := usableVolumes(spec, n)
	for _, name := range slices.Sorted(maps.Keys(usable)) {
		if strings.HasPrefix(name, source+"[") {
			volume, has = usable[name], true
		}
	}
	return volume, has
}

// usableVolumes returns the volumes of a node that the job's namespace may mount, by name.
func usableVolumes(spec *groupSpec, n *candidateNode) map[string]state.HostVolume {
	usable := map[string]state.HostVolume{}
	for key, volume := range n.node.HostVolumes {
		if _, name := state.SplitVolumeKey(key); volumeKey(spec, &state.VolumeRequest{Source: name}, n) == key {
			usable[name] = volume
		}
	}
	return usable
}

// volumeConflict rejects a node because of the state or current use of an operator-managed volume.
type volumeConflict struct{ state.VolumeTrouble }

func (volumeConflict) filter() string           { return filterVolume }
func (r volumeConflict) text(*groupSpec) string { return r.Text }
func (r volumeConflict) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return r.Remedy, len(nodes)
}

type noVolume struct{ name, kind string }

func (noVolume) filter() string           { return filterVolume }
func (r noVolume) text(*groupSpec) string { return fmt.Sprintf("volume %q is not on the node", r.name) }
func (r noVolume) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	if r.kind == state.VolumeTypeNFS || r.kind == state.VolumeTypeSMB {
		return fmt.Sprintf("run `%s --type %s --source SOURCE` with the address of the share",
			wording.Command("volume create", spec.job.Namespace, r.name), r.kind), len(nodes)
	}
	return fmt.Sprintf("run %s for an empty volume, or add a host_volume block to a node's configuration",
		wording.InlineCommand("volume create", spec.job.Namespace, r.name)), len(nodes)
}

func (r noVolume) textOn(spec *groupSpec, n *candidateNode) string {
	if names := slices.Sorted(maps.Keys(usableVolumes(spec, n))); len(names) > 0 {
		return fmt.Sprintf("%s; available: %s", r.text(spec), strings.Join(names, ", "))
	}
	return r.text(spec)
}

type readOnlyVolume struct{ name, label string }

func (readOnlyVolume) filter() string { return filterVolume }
func (r readOnlyVolume) text(*groupSpec) string {
	return fmt.Sprintf("volume %q is read-only on the node", r.name)
}
func (r readOnlyVolume) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("set read_only = true in volume %q of group %s", r.label, spec.group.Name), len(nodes)
}

// dataElsewhere rejects a node because the allocation's data is on another node.
type dataElsewhere struct {
	volume string
	node   *state.Node
	slot   int
}

func (dataElsewhere) filter() string { return filterVolume }

// obstacleOf returns a clause on why a node takes no allocations, if so, and what to do about the node.
func obstacleOf(n *state.Node) (clause, action string) {
	switch {
	case n.Removed():
		return ", which was removed", "rejoin"
	case n.Status != state.NodeStatusReady:
		return ", which is " + n.Status, "recover"
	case n.Eligibility != state.NodeEligible:
		return ", which is ineligible", "enable scheduling on"
	case n.HasCondition(state.ConditionDiskFailing):
		return ", which cannot write to its disk", "repair the disk of"
	}
	return "", "free up resources on"
}

func (r dataElsewhere) text(spec *groupSpec) string {
	clause, _ := obstacleOf(r.node)
	kind := "volume"
	if path.IsAbs(r.volume) {
		kind = "path"
	}
	return fmt.Sprintf("%s %q with the data of %s[%d] is on node %s%s", kind, r.volume, spec.group.Name, r.slot-1,
		r.node.Name, clause)
}

func (r dataElsewhere) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	_, action := obstacleOf(r.node)
	action += " node " + r.node.Name + ", which has the data"
	if snap := spec.volumeSnap; snap != nil {
		key := snap.VolumeKey(spec.job.Namespace, r.volume, true)
		if command := snap.RecoveryCommand(key, r.node.ID); command != "" {
			return action + ", or restore its backup with `" + command + "`", len(nodes)
		}
	}
	return action + "; to start elsewhere without the data, purge the job and run it again", len(nodes)
}

// pinToData records the slots that are tied to the node that has their data.
func (jl *jobLayout) pinToData(snap *state.Snapshot, job *state.Job) {
	jl.snap = snap
	if len(job.TaskGroups) > 0 && locality.FollowsDocker(job, &job.TaskGroups[0]) {
		jl.project.dockerNode = snap.Release(job).DockerNode
	}

	for i := range job.TaskGroups {
		jl.pinStickyDisks(snap, job, &job.TaskGroups[i])
		jl.pinToAnchors(snap, job, &job.TaskGroups[i])
		jl.project.addHomes(snap, job, &job.TaskGroups[i])
		if locations := locality.Volumes(snap, job, &job.TaskGroups[i]); locations != nil {
			if jl.data == nil {
				jl.data = map[string]map[int]locality.Location{}
			}
			jl.data[job.TaskGroups[i].Name] = locations
		}
	}
}

// perSlot reports whether the feasible nodes may differ between the group's slots.
func (s *search) perSlot() bool { return s.reserves || s.pinsSlots() }

// pinsSlots is like perSlot, but ignores reservations.
func (s *search) pinsSlots() bool {
	group := s.spec.group.Name
	return len(s.layout.data[group]) > 0 || len(s.layout.disks[group]) > 0 || s.layout.system[group] != nil ||
		len(s.layout.project.homes[group]) > 0 || len(s.layout.anchors[group]) > 0 || s.inheritsDisk ||
		slices.ContainsFunc(s.spec.volumes, func(v state.VolumeRequest) bool { return v.PerAlloc })
}
