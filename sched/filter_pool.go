package sched

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// poolLedger tracks the volumes that the placements of a pass create.
type poolLedger struct {
	snap      *state.Snapshot
	used      map[string]int64              // reserved MiB by node; nil until needed
	charged   map[string]int                // MiB that new volumes count against quotas, by namespace
	templates map[poolRequest]*state.Volume // cache of Snapshot.NewVolume
	created   map[string]createdVolume      // by key
	writers   map[string]placedWriters      // by key

	running map[string][]state.VolumeWriter // cache of Snapshot.PrimaryWriters, by key
	links   map[string]volumeLinks          // cache of newVolumeLinks, by namespace

	relocating []string // keys of the volumes that are assumed to be on the node being considered
	predicts   bool     // volumes on a draining node are assumed to move wherever they can
}

type poolRequest struct {
	request *state.VolumeRequest
	index   int
	grows   bool // see Snapshot.GrowsVolumes
}

// createdVolume is a volume that the first of some placements creates.
type createdVolume struct {
	volume     *state.Volume
	nodeID     string
	placements int
}

// placedWriters counts the placements that write to a volume, and those among them that must be its only writer.
type placedWriters struct{ all, exclusive int }

// ledger returns the layout's pool ledger.
func (jl *jobLayout) ledger() *poolLedger {
	if jl.pools == nil {
		jl.pools = &poolLedger{}
	}
	if l := jl.pools; l.snap == nil {
		l.snap, l.used = jl.snap, jl.snap.PoolUsage()
		l.charged, l.created = map[string]int{}, map[string]createdVolume{}
		l.templates, l.writers = map[poolRequest]*state.Volume{}, map[string]placedWriters{}
		l.running, l.links = map[string][]state.VolumeWriter{}, map[string]volumeLinks{}
	}
	return jl.pools
}

// newVolumes returns the volumes that an allocation requests and that are not in the snapshot, as a node would create
// them. n may be nil, for a node without a storage pool.
func (jl *jobLayout) newVolumes(spec *groupSpec, index int, n *state.Node) (volumes []*state.Volume) {
	for i := range spec.volumes {
		r := &spec.volumes[i]
		if creates := r.CapacityMB > 0 || r.Create; !creates || jl == nil || jl.snap == nil {
			continue
		}
		l, k := jl.ledger(), poolRequest{r, index, jl.snap.GrowsVolumes(n)}
		v, known := l.templates[k]
		if !known {
			v = l.snap.NewVolume(spec.job.Namespace, r, index)
			if v != nil && k.grows {
				v = l.snap.AsGrowing(spec.job, v)
			}
			l.templates[k] = v
		}
		if v != nil && !slices.ContainsFunc(volumes, func(o *state.Volume) bool { return o.Name == v.Name }) {
			volumes = append(volumes, v)
		}
	}
	return volumes
}

// countVolumes records that an allocation was placed on a node (delta 1), or that this was undone (delta -1).
func (jl *jobLayout) countVolumes(spec *groupSpec, index int, nodeID string, delta int) {
	if len(spec.volumes) == 0 || jl == nil || jl.snap == nil {
		return
	}

	jl.countWriters(spec, index, delta)
	for _, v := range jl.newVolumes(spec, index, jl.snap.Node(nodeID)) {
		l := jl.pools
		c := l.created[v.Key()]
		if c.placements == 0 {
			c = createdVolume{volume: v, nodeID: nodeID}
		}
		if c.placements == 0 && delta < 0 { // a placement that preempts is not counted
			continue
		}
		if c.placements == 0 || c.placements+delta == 0 {
			l.used[c.nodeID] += int64(delta) * c.volume.PoolMB()
			l.charged[v.Namespace] += delta * c.volume.QuotaMB()
		}
		c.placements += delta
		l.created[v.Key()] = c
	}
}

// countWriters is the part of countVolumes that records which pool volumes the allocation writes to.
func (jl *jobLayout) countWriters(spec *groupSpec, index, delta int) {
	for i := range spec.volumes {
		v, exclusive := poolplan.Written(jl.snap, spec.job, spec.group, &spec.volumes[i], index)
		if v == nil {
			continue
		}
		w := jl.ledger().writers[v.Key()]
		w.all = max(0, w.all+delta)
		if exclusive {
			w.exclusive = max(0, w.exclusive+delta)
		}
		jl.pools.writers[v.Key()] = w
	}
}

// placedWriterTrouble returns the conflict between a request and an earlier placement of the pass, or nil.
func (jl *jobLayout) placedWriterTrouble(spec *groupSpec, r *state.VolumeRequest, index int) *state.VolumeTrouble {
	if jl.pools == nil || len(jl.pools.writers) == 0 {
		return nil
	}
	v, exclusive := poolplan.Written(jl.snap, spec.job, spec.group, r, index)
	if v == nil {
		return nil
	}

	if w := jl.pools.writers[v.Key()]; w.exclusive > 0 || exclusive && w.all > 0 {
		return &state.VolumeTrouble{Text: fmt.Sprintf("volume %q allows only one writer", v.Name),
			Remedy: "lower the count, or set per_alloc = true to give each allocation its own volume"}
	}
	return nil
}

// primaryWriterTrouble returns the conflict between a request and another slot's writer on the primary node, or nil.
// It explains a rejection by any other node better than the volume's location does.
func (jl *jobLayout) primaryWriterTrouble(spec *groupSpec, r *state.VolumeRequest, index int) *state.VolumeTrouble {
	v, exclusive := poolplan.Written(jl.snap, spec.job, spec.group, r, index)
	if v == nil || jl.snap.PrimaryFault(v) != "" {
		return nil
	}

	cache := jl.ledger().running
	if _, known := cache[v.Key()]; !known {
		cache[v.Key()] = jl.snap.PrimaryWriters(v)
	}
	others := slices.DeleteFunc(slices.Clone(cache[v.Key()]), func(w state.VolumeWriter) bool {
		return w.Alloc.JobID == spec.job.ID && w.Alloc.TaskGroup == spec.group.Name && w.Alloc.Index == index
	})
	return jl.snap.WriterTrouble(spec.job.Namespace, v.Key(), exclusive, others)
}

// newVolumesReason returns why the volumes that an allocation would create cannot be on a node, or nil.
func newVolumesReason(spec *groupSpec, n *candidateNode) reason {
	var capacity int64
	charge := 0
	for _, v := range n.layout.newVolumes(spec, max(0, n.slot-1), n.node) {
		switch c := n.layout.pools.created[v.Key()]; {
		case c.placements == 0:
			capacity += v.PoolMB()
			charge += v.QuotaMB()
		case c.nodeID != n.node.ID:
			return volumeConflict{state.VolumeTrouble{
				Text:   fmt.Sprintf("volume %q is on node %s", v.Name, n.layout.snap.Node(c.nodeID).Name),
				Remedy: "set per_alloc = true to give each allocation its own volume"}}
		}
	}
	if capacity == 0 && charge == 0 {
		return nil
	}
	l, namespace := n.layout.pools, spec.job.Namespace
	trouble := l.snap.VolumeQuotaTrouble(namespace, l.charged[namespace]+charge)
	if trouble == nil && capacity > 0 {
		trouble = poolplan.Trouble(n.node, capacity, l.used[n.node.ID])
	}
	return asReason(trouble)
}

func asReason(trouble *state.VolumeTrouble) reason {
	if trouble == nil {
		return nil
	}
	return volumeConflict{*trouble}
}

// poolReason returns why a node cannot provide a pool volume, or nil. pooled is false if the request is neither for a
// pool volume nor creates one.
func poolReason(spec *groupSpec, r *state.VolumeRequest, n *candidateNode) (why reason, pooled bool) {
	snap, index := spec.volumeSnap, max(0, n.slot-1)
	if snap == nil {
		return nil, false
	}
	v := snap.Volume(volumeKey(spec, r, n))
	if n.layout == nil || n.layout.snap == nil || r.PerAlloc && n.slot == 0 {
		return nil, mayBePooled(v, r, n.node.HostVolumes[volumeKey(spec, r, n)])
	}
	creates := func(o *state.Volume) bool { return o.Name == r.SourceOf(index) }
	switch {
	case v == nil && slices.ContainsFunc(n.layout.newVolumes(spec, index, n.node), creates):
	case v == nil || v.Pool == nil:
		return nil, false
	case r.At != "", v.Deleted, snap.AwaitsRestore(v.Key()):
	case v.NodeID == n.node.ID && n.node.Drain != nil:
		return newWrongNode("cancel the drain", "volume %q has to leave this draining node", v.Name), true
	case v.NodeID != n.node.ID:
		if why, decided := relocationReason(spec, v, n); decided {
			return why, true
		}
		if trouble := n.layout.primaryWriterTrouble(spec, r, index); trouble != nil {
			return asReason(trouble), true
		}
	}
	trouble := snap.VolumeTrouble(n.node, keyOf(spec.job), spec.group.Name, index, r, n.stopped...)
	if trouble == nil {
		trouble = poolplan.ReservedTrouble(snap, spec.job, spec.group, r, index)
	}
	return asReason(cmp.Or(trouble, n.layout.placedWriterTrouble(spec, r, index))), true
}

// staysElsewhere reports whether all allocations request one pool volume, which works on another node and need not
// leave it.
func staysElsewhere(spec *groupSpec, r *state.VolumeRequest, n *candidateNode) bool {
	snap := spec.volumeSnap
	if snap == nil || r.PerAlloc || r.At != "" {
		return false
	}

	v := snap.Volume(volumeKey(spec, r, n))
	if v == nil || v.Pool == nil || v.Deleted || v.NodeID == n.node.ID {
		return false
	}
	primary := snap.Node(v.NodeID)
	return primary != nil && primary.Drain == nil && snap.PrimaryFault(v) == ""
}

// mayBePooled reports whether a request is for a pool volume, or may create a volume. host is the node's volume of
// that name.
func mayBePooled(v *state.Volume, r *state.VolumeRequest, host state.HostVolume) bool {
	if v != nil {
		return v.Pool != nil
	}
	return (r.CapacityMB > 0 || r.Create) && host == state.HostVolume{}
}

// relocationReason handles a node other than the primary of a volume that has to leave its node. The volume is then not
// given as a reason if the allocation would not fit anyway, so that an explanation shows what is in the way.
func relocationReason(spec *groupSpec, v *state.Volume, n *candidateNode) (why reason, decided bool) {
	l, m := n.layout.ledger(), v.Pool.Member(n.node.ID)
	switch fault, primary := l.snap.PrimaryFault(v), l.snap.Node(v.NodeID); {
	case slices.Contains(l.relocating, v.Key()):
		return nil, true
	case fault != "" && (m == nil || !m.Verified()):
		return newWrongNode(l.snap.PrimaryRemedy(v), "volume %q is unavailable: %s, and this node has no replica",
			v.Name, fault), true
	case fault != "":
		return nil, rejectedOtherwise(spec, n)
	case primary.Drain == nil:
		return nil, false
	}
	need := v.Pool.CapacityMB
	if m != nil {
		need = 0
	}
	why = asReason(poolplan.Trouble(n.node, need, l.used[n.node.ID]))
	return why, why != nil || l.predicts || rejectedOtherwise(spec, n)
}

// rejectedOtherwise reports whether a filter other than volumeFilter rejects a node.
func rejectedOtherwise(spec *groupSpec, n *candidateNode) bool {
	return !spec.matchesClass(n) || slices.ContainsFunc(nodeFilters, func(f filter) bool {
		return f != volumeFilter{} && f.rejects(spec, n) != nil
	})
}

// wrongNode rejects a node that is of no use to a volume that must leave its primary: one without a replica to fail
// over to, or the draining primary itself.
type wrongNode struct{ volumeConflict }

func newWrongNode(remedy, format string, args ...any) reason {
	return wrongNode{volumeConflict{state.VolumeTrouble{Text: fmt.Sprintf(format, args...), Remedy: remedy}}}
}

// remedy counts one node, because the volume can be on only one.
func (r wrongNode) remedy(*groupSpec, []*candidateNode) (string, int) { return r.Remedy, 1 }

// hopeless reports whether a node is rejected as a wrongNode, which outweighs any other reason.
func hopeless(reasons ...reason) bool {
	return slices.ContainsFunc(reasons, func(r reason) bool { _, is := r.(wrongNode); return is })
}

// awaitsMove reports whether a pool volume of a slot is moving to another node. Its allocation follows it.
func (d *jobDiff) awaitsMove(spec *groupSpec, index int, frozen bool) bool {
	return slices.ContainsFunc(spec.volumes, func(r state.VolumeRequest) bool {
		v := d.snap.Volume(d.snap.VolumeKey(d.job.Namespace, r.SourceOf(index), r.Named()))
		moves := v != nil && v.Pool != nil && r.At == "" && v.Pool.Move != nil &&
			(!frozen || v.Pool.Frozen() || v.Pool.Move.Cause == state.MoveByDrain)
		d.awaitsVolumes = d.awaitsVolumes || moves
		return moves
	})
}
