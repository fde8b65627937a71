package snaprestore

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// history is what the allocations and deployments of a job show about one group, compared with an older version.
type history struct {
	snap       *state.Snapshot
	job, older *state.Job
	group      string

	isRunning         bool                  // an allocation with the older code is meant to run
	last, lastStarted map[Slot]*state.Alloc // see fills
	writes            map[location]write    // the last one of a newer version
	olderStarts       map[location]uint64   // the Raft index at which the older code was last placed, if it started

	// Caches.
	comparisons map[groupVersion]comparison
	mounts      map[groupVersion][]state.VolumeRequest
}

// location identifies data that outlasts an allocation.
type location struct {
	key    string // of a volume, or a path
	nodeID string // "" if the key has the same data on all nodes, or stands for any of them
}

// write is the start of a newer version on a location.
type write struct {
	Conflict
	index uint64 // the Raft index of its placement
}

type groupVersion struct {
	group   string
	version uint64
}

// comparison tells how a group in some version relates to the same group in the older one.
type comparison struct{ sameCode, equivalent bool }

func readHistory(snap *state.Snapshot, j, older *state.Job, group string) *history {
	h := &history{
		snap: snap, job: j, older: older, group: group,
		last: map[Slot]*state.Alloc{}, lastStarted: map[Slot]*state.Alloc{},
		writes: map[location]write{}, olderStarts: map[location]uint64{},
		comparisons: map[groupVersion]comparison{}, mounts: map[groupVersion][]state.VolumeRequest{},
	}

	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.CreateIndex >= j.CreateIndex && !a.Canary { // a canary is meant to run alongside the older version
			h.addAlloc(a)
		}
	}
	for d := range snap.Deployments(j) {
		if d.Job.Version > h.older.Version && d.Rollout.Before != nil && d.Rollout.Before.JobID != "" {
			h.addCommand(d)
		}
	}
	return h
}

func (h *history) addAlloc(a *state.Alloc) {
	v := h.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if v == nil || v.Group(a.TaskGroup) == nil {
		return
	}

	isOwn, slot := a.TaskGroup == h.group, SlotOf(h.job, a.Index, a.NodeID)
	if isOwn && fills(a, h.last[slot]) {
		h.last[slot] = a
	}
	if !mayHaveStarted(a) {
		return
	}
	if isOwn && fills(a, h.lastStarted[slot]) {
		h.lastStarted[slot] = a
	}

	switch {
	case h.isNewer(a):
		h.addWrites(v, a.TaskGroup, a)
	case isOwn && h.compare(h.group, a.JobVersion).sameCode:
		h.isRunning = h.isRunning || !a.TerminalDesired()
		for _, r := range h.mountsOf(v, h.group) {
			at := h.locationOf(r, a.Index, a.NodeID)
			h.olderStarts[at] = max(h.olderStarts[at], a.CreateIndex)
		}
	}
}

// addCommand adds the before_deploy command of a deployment, which runs as a separate job.
func (h *history) addCommand(d *state.Deployment) {
	g, _ := d.Job.BeforeTask()
	if g == nil {
		return
	}

	isRecorded := false
	for a := range h.snap.AllocsByJob(h.job.Namespace, d.Rollout.Before.JobID) {
		isRecorded = true
		if mayHaveStarted(a) {
			h.addWrites(d.Job, g.Name, a)
		}
	}

	// The job was collected, so the command may have run on any node.
	if !isRecorded && h.snap.Job(h.job.Namespace, d.Rollout.Before.JobID) == nil {
		for n := range h.snap.Nodes() {
			ran := state.Alloc{AllocNode: &state.AllocNode{NodeID: n.ID}, ClientStatus: state.ClientFailed}
			ran.CreateIndex = d.Job.JobModifyIndex
			h.addWrites(d.Job, g.Name, &ran)
		}
	}
}

// addWrites records the locations that an allocation of a newer version v may have changed.
func (h *history) addWrites(v *state.Job, group string, a *state.Alloc) {
	// With max_surge, the file asks for the old and the new version of a group to use its volumes together. A pod gets
	// max_surge and its access modes from the defaults of Kubernetes, which say nothing about its data.
	overlaps := func(name string) bool {
		g := v.Group(name)
		return g != nil && g.Pod == nil && g.Update.MaxSurge != nil && *g.Update.MaxSurge > 0
	}
	if overlaps(group) || overlaps(h.group) {
		return
	}

	// The conversion of a Compose file adds a multi-writer mode automatically, for replicas of one version.
	followsDocker := func(t state.Task) bool { return t.Config["docker_defaults"] == true }
	g, isProject := v.Group(group), h.snap.Release(v).Origin == state.FromCompose
	statesMode := !isProject && !slices.ContainsFunc(g.Tasks, followsDocker) && g.Pod == nil

	n := h.snap.Node(a.NodeID)
	pending := !a.HasStarted() && !a.TerminalClient() && n != nil && n.Status == state.NodeStatusReady
	for _, r := range h.mountsOf(v, group) {
		isShared := statesMode && strings.HasSuffix(r.AccessMode, "-multi-writer")
		at := h.locationOf(r, a.Index, a.NodeID)
		if isShared || h.isRestored(at.key, v, a.CreateIndex) {
			continue
		}

		w := write{Conflict{Version: v.Version, Volume: r.SourceOf(a.Index), Pending: pending}, a.CreateIndex}
		for _, p := range []location{at, {key: at.key}} {
			if last, has := h.writes[p]; !has || w.outranks(last) {
				h.writes[p] = w
			}
		}
	}
}

// outranks reports whether w is the stronger evidence of a change: it is certain, or else later.
func (w write) outranks(other write) bool {
	if w.Pending != other.Pending {
		return other.Pending
	}
	return w.index > other.index
}

// isRestored reports whether a volume has got back data from before version v, later than a Raft index.
func (h *history) isRestored(key string, v *state.Job, index uint64) bool {
	predates := func(restored state.RestoredSnapshot) bool {
		isItsOwn := func(u state.UpdateSnapshot) bool { return u.ID == restored.ID }
		return restored.Volume == key && (restored.Time < h.snap.Date(v.SubmitTime) ||
			slices.ContainsFunc(h.snap.SnapshotsAfter(h.job, h.older.Version), isItsOwn))
	}
	return slices.ContainsFunc(h.snap.SnapshotRestores(), func(r *state.SnapshotRestore) bool {
		return r.Phase == state.RestoreDone && r.CreateIndex > index && slices.ContainsFunc(r.Volumes, predates)
	})
}

// newerWrite returns the change of a newer version that the older one would meet in a slot, if there is one.
func (h *history) newerWrite(slot Slot) (found Conflict, isWritten bool) {
	index, nodeID := slot.Index, slot.NodeID
	if a := h.last[slot]; a != nil {
		index, nodeID = a.Index, a.NodeID
	}

	for _, r := range h.mountsOf(h.older, h.group) {
		at := h.locationOf(r, index, nodeID)
		w, has := h.writes[at]
		if has && w.index >= h.olderStarts[at] && (!isWritten || found.Pending) {
			found, isWritten = w.Conflict, true
		}
	}
	return found, isWritten
}

// slots returns the slots that the group g has, or would have in the older version.
func (h *history) slots(g *state.TaskGroup) (all []Slot) {
	if state.OnEveryNode(h.job.Type) {
		for n := range h.snap.Nodes() {
			all = append(all, Slot{NodeID: n.ID})
		}
		return all
	}

	for i := range max(1, g.Count, h.job.CountInForce(g), h.older.Group(h.group).Count) {
		all = append(all, Slot{Index: i})
	}
	return all
}

// stickyDisk is the name under which a sticky ephemeral_disk counts as a volume of each slot.
const stickyDisk = "ephemeral_disk"

// mountsOf returns what a group of a version can write to. A source that starts with a slash is a path on the node.
func (h *history) mountsOf(v *state.Job, group string) []state.VolumeRequest {
	k := groupVersion{group, v.Version}
	if all, known := h.mounts[k]; known {
		return all
	}

	g := v.Group(group)
	all := slices.DeleteFunc(v.VolumeRequests(g), func(r state.VolumeRequest) bool {
		return r.ReadOnly || r.At != "" || (!r.Named() && !g.WritesData(r.Name))
	})
	for _, t := range g.Tasks {
		o, _ := taskconfig.Decode(t.Config) // an invalid config never starts
		for _, m := range o.AllMounts() {
			if m.Type == taskconfig.MountBind && !m.ReadOnly && mayHoldData(m.Source) {
				all = append(all, state.VolumeRequest{Source: path.Clean(m.Source)})
			}
		}
	}
	if g.EphemeralDisk.Sticky && group == h.group {
		all = append(all, state.VolumeRequest{Type: stickyDisk, Source: stickyDisk, PerAlloc: true})
	}

	h.mounts[k] = all
	return all
}

// mayHoldData reports whether the source of a bind mount is outside the allocation, and not part of the node's system.
func mayHoldData(source string) bool {
	system := []string{"/dev", "/etc", "/proc", "/run", "/sys", "/var/log", "/var/run"}
	isSystem := slices.ContainsFunc(system, func(dir string) bool { return taskconfig.IsOrBelow(source, dir) })
	return path.IsAbs(source) && !isSystem
}

// locationOf returns the data that an element of mountsOf gives to the allocation with an index on a node.
func (h *history) locationOf(r state.VolumeRequest, index int, nodeID string) location {
	source := r.SourceOf(index)
	switch {
	case r.Type == stickyDisk: // the key of no volume has a slash
		return location{key: "/" + source}
	case path.IsAbs(source):
		return location{source, nodeID}
	}

	key := h.snap.VolumeKey(h.job.Namespace, source, r.Named())
	n := h.snap.Node(nodeID)
	isOnNetwork := strings.HasPrefix(r.AccessMode, "multi-node-") || (n != nil && n.HostVolumes[key].Shared)
	if isOnNetwork || h.snap.Volume(key) != nil {
		return location{key: key}
	}
	return location{key, nodeID}
}

// isNewer reports whether an allocation, which may be nil, has other code than the older version, and came after it.
func (h *history) isNewer(a *state.Alloc) bool {
	return a != nil && a.JobVersion > h.older.Version && !h.compare(a.TaskGroup, a.JobVersion).sameCode
}

// isEquivalent reports whether an allocation has the tasks and checks of the older version.
func (h *history) isEquivalent(a *state.Alloc) bool {
	return h.compare(a.TaskGroup, a.JobVersion).equivalent
}

func (h *history) compare(group string, version uint64) comparison {
	k := groupVersion{group, version}
	c, known := h.comparisons[k]
	if v := h.snap.JobVersion(h.job.Namespace, h.job.ID, version); !known && v != nil {
		c = comparison{sameCode(h.older, v, group), h.snap.Equivalent(h.older, v, group)}
		h.comparisons[k] = c
	}
	return c
}

// checkedMeta is the key of a task's metadata in which `drover deploy` repeats the port and the check.
const checkedMeta = "checked"

// sameCode reports whether two versions of a group differ at most in what cannot change the format of their data:
// counts, resources, ports, checks, and how the tasks are restarted and stopped.
func sameCode(a, b *state.Job, group string) bool {
	code := func(j *state.Job) *state.Job {
		g := *j.Group(group)
		g.Networks, g.RestartPolicy, g.ShutdownDelay = nil, state.RestartPolicy{}, 0
		g.EphemeralDisk = state.EphemeralDisk{}
		g.Tasks = slices.Clone(g.Tasks)
		for i := range g.Tasks {
			t := &g.Tasks[i]
			t.Resources, t.RestartPolicy, t.LogConfig = state.Resources{}, state.RestartPolicy{}, state.LogConfig{}
			t.KillTimeout, t.ShutdownDelay, t.Probes = 0, 0, nil

			meta := map[string]string{}
			maps.Copy(meta, t.Meta)
			delete(meta, checkedMeta)
			t.Meta = meta
		}

		only := *j
		only.TaskGroups = []state.TaskGroup{g}
		return &only
	}
	return a.Group(group) != nil && b.Group(group) != nil && state.SameWork(code(a), code(b), group)
}

// mayHaveStarted reports whether a task of an allocation has started, or its node has yet to confirm that none has.
func mayHaveStarted(a *state.Alloc) bool {
	isUnreported := a.ClientStatus == state.ClientFailed && a.TaskStates.IsZero()
	return a.HasStarted() || !a.TerminalClient() || isUnreported
}

// fills reports whether a fills a slot rather than b, which may be nil. That is the oldest allocation that is meant to
// run, because its replacement may yet fail, or else the one that ended last.
func fills(a, b *state.Alloc) bool {
	switch {
	case b == nil:
		return true
	case a.IsToRun() != b.IsToRun():
		return a.IsToRun()
	case a.IsToRun():
		return a.CreateIndex < b.CreateIndex
	case a.TerminalDesired() != b.TerminalDesired():
		return b.TerminalDesired()
	case !a.TerminalDesired():
		return a.CreateIndex > b.CreateIndex
	}

	ended := func(a *state.Alloc) int64 { return max(a.DesiredTime, a.ClientModifyTime) }
	return cmp.Or(cmp.Compare(ended(a), ended(b)), cmp.Compare(a.CreateIndex, b.CreateIndex)) > 0
}
