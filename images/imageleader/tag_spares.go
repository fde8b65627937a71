package imageleader

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/state"
)

// pinTag returns imageshare.ImageSources.Pinned.
func (d *Directory) pinTag(snap *state.Snapshot, q *imageshare.SourceQuery, to *state.Node, now time.Time) string {
	inPool := func(pool string) *state.TagDigest { return snap.TagDigest(tagKey(q.Use, pool)) }
	row := cmp.Or(inPool(state.PoolOf(to.NodePool)), inPool(state.NodePoolAll))
	if j := snap.JobVersion(q.Tag.Start.Namespace, q.Tag.Start.JobID, q.Tag.Start.Version); j != nil {
		row = inPool(state.PoolOf(j.NodePool))
	}
	if row == nil || q.Tag.Newest && !hasRun(snap, q.Tag.Start, q.Use.Name) {
		return ""
	}

	recordedFor := time.Duration(snap.Date(now.UnixNano()) - snap.LatestDate(row.Since))
	if q.Tag.Cached != "" && 0 <= q.Tag.CachedFor && q.Tag.CachedFor < recordedFor { // the node has a newer build
		return pin(q.Use, q.Tag.Cached).Name
	}

	d.demands.update(snap)
	use := pin(q.Use, row.Digest)
	sameArch := func(n *state.Node) bool { return archOf(n) == archOf(to) }
	mayExist := !d.complete || slices.ContainsFunc(d.holders(snap, use), sameArch)
	if !mayExist || !d.demands.byUse[use].allows(to) {
		return ""
	}
	return use.Name
}

// hasRun reports whether a start is a failover or a rollback. An update that asks for the newest build must not succeed
// with an older one.
func hasRun(snap *state.Snapshot, start imageshare.Start, tag string) bool {
	j := snap.JobVersion(start.Namespace, start.JobID, start.Version)
	if j == nil || isResuming(snap, j, tag) || isRestart(snap, start) {
		return false
	}

	sameTasks := func(a, b state.TaskGroup) bool {
		return maps.Equal(a.Meta, b.Meta) && reflect.DeepEqual(a.Tasks, b.Tasks)
	}
	for _, v := range snap.JobVersions(j.Namespace, j.ID) {
		if v.CreateIndex != j.CreateIndex {
			break
		}
		same := maps.Equal(v.Meta, j.Meta) && slices.EqualFunc(v.TaskGroups, j.TaskGroups, sameTasks)
		if same && worked(snap, v, tag) {
			return true
		}
		if v.Rollout != nil && v.Rollout.Fresh { // running a stopped job again is an update
			break
		}
	}
	return false
}

// isRestart reports whether a user is replacing an allocation that works, and that runs on until this one is prepared.
func isRestart(snap *state.Snapshot, start imageshare.Start) bool {
	old := snap.Alloc(start.Replaces)
	if old == nil || !old.PrepareFirst || old.JobVersion != start.Version {
		return false
	}

	n := snap.Node(old.NodeID)
	reachable := n != nil && n.Status == state.NodeStatusReady
	return reachable && old.IsToRun() && old.ClientStatus == state.ClientRunning
}

// isResuming reports whether a job was stopped and run again, and has started no task with the tag since.
func isResuming(snap *state.Snapshot, v *state.Job, tag string) bool {
	current := snap.Job(v.Namespace, v.ID)
	if current == nil || current.StartIndex <= current.CreateIndex {
		return false
	}

	return !slices.ContainsFunc(startedWith(snap, v, tag), func(a *state.Alloc) bool {
		return a.CreateIndex > current.StartIndex || a.IsToRun()
	})
}

// startedWith returns the allocations of a job that have started a task which has the tag in version v. Tasks with
// other images may start without the registry.
func startedWith(snap *state.Snapshot, v *state.Job, tag string) (allocs []*state.Alloc) {
	images := taskImages(v)
	for a := range snap.AllocsByJob(v.Namespace, v.ID) {
		for name, task := range a.TaskStates.Map() {
			hasTag := func(img imageshare.TaskImage) bool {
				return img.Name == tag && img.Group.Name == a.TaskGroup && img.Task.Name == name
			}
			if task.StartedAt != 0 && slices.ContainsFunc(images, hasTag) {
				allocs = append(allocs, a)
				break
			}
		}
	}
	return allocs
}

// worked reports whether a job version has been deployed.
func worked(snap *state.Snapshot, v *state.Job, tag string) bool {
	current := snap.Job(v.Namespace, v.ID)
	if current != nil && current.Version == v.Version {
		v = current // it has the latest status
	}
	if r := v.Rollout; r != nil {
		return r.Status == state.RolloutSuccessful || r.Proven || r.Worked
	}

	for _, a := range startedWith(snap, v, tag) {
		if a.JobVersion == v.Version {
			return true
		}
	}
	return v != current
}

// planPulls orders the first copy of each recorded digest that no node has, because the tag had moved before the leader
// resolved it.
func (d *Directory) planPulls(snap *state.Snapshot) {
	for key, images := range d.demands.byTag {
		row := snap.TagDigest(key)
		if row == nil || !row.Confirmed || len(d.holders(snap, pin(images[0].use, row.Digest))) > 0 {
			continue
		}

		for _, img := range images {
			if img.keep && d.orderPull(snap, img, row.Digest) {
				break
			}
		}
	}
}

// orderPull looks for a running task of the job that uses the image's repository, because it has the credentials.
func (d *Directory) orderPull(snap *state.Snapshot, img versionImage, digest string) bool {
	use := pin(img.use, digest)
	for _, other := range d.demands.byJob[snap.Job(img.Job.Namespace, img.Job.ID)] {
		other.use.Name, _, _ = strings.Cut(other.use.Name, "@")
		if pin(other.use, digest) != use || other.pool != img.pool {
			continue
		}

		for _, a := range runningAllocs(snap, other) {
			r, reported := d.reports[a.NodeID]
			if !reported || r.Room == 0 || slices.Contains(r.Failed, imageshare.ID(use.Name)) {
				continue
			}

			c, cached := d.copies[imageshare.ID(use.Name)][a.NodeID]
			if cached && len(c.Tenants) == 0 && other.Name == img.Name {
				continue // the node verifies the images that it runs, and backs off if the registry refuses
			}

			pull := imageshare.PullOrder{Name: use.Name, AllocID: a.ID, Task: other.Task.Name}
			orders := d.orders[a.NodeID]
			orders.Pull = append(orders.Pull, pull)
			d.orders[a.NodeID] = orders
			return true
		}
	}
	return false
}
