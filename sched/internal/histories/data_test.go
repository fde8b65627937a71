package histories

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// The fourth property. Every release migrates its volume as it starts.
//
//   - A release starts on the data of a later one only on a user's order, or if the file lets them share the volume.
//   - A restore that no user has asked for removes no write that a client was promised.
//   - A release first starts on a pool volume once a snapshot has all the data.
//   - A revert with data returns to data that its version wrote last, and records a snapshot of what it replaces.
//   - A release that a user has scaled to 0 does not return automatically.

// maxVolumes is the largest number of volumes that a job has.
const maxVolumes = 2

// disk is the simulated contents of the job's volumes, and what the user has ordered for them. Moves and failovers lose
// nothing, so it does not matter which node has them.
type disk struct {
	volumes   [maxVolumes]contents // by slot if each has its own
	snapshots []diskSnapshot
	poolFull  bool // no snapshot can be taken for an update

	releases []release // oldest first
	retired  []string  // the images that the user has not submitted since a scale to 0
	refilled bool      // the user has scaled the group up again, so that those may run
	late     string    // the last image that first started after another had been submitted
	askedAt  uint64    // the index of the user's last revert with data
}

// release is the submission of an image. Submitting an old image again is an order to run it on the current data.
type release struct {
	image string
	index uint64
}

type contents struct {
	writes []write
	opened []string // the images that have ever started on the volume, even if a restore has undone that
}

// write is a migration at the start of an allocation, or else stands for the writes that it has acknowledged.
type write struct {
	image        string
	release      uint64 // the index at which the user submitted that image
	index        uint64
	acknowledged bool
}

type diskSnapshot struct {
	id     string
	writes []write
}

func lastWriter(writes []write) (image string) {
	if len(writes) == 0 {
		return ""
	}
	return writes[len(writes)-1].image
}

func (d *disk) lastWriters() (images [maxVolumes]string) {
	for i, c := range d.volumes {
		images[i] = lastWriter(c.writes)
	}
	return images
}

func without(images []string, image string) []string {
	return slices.DeleteFunc(slices.Clone(images), func(other string) bool { return other == image })
}

func (w *world) recordRelease(image string) {
	w.releases = append(slices.Clip(w.releases), release{image, w.snap.Index()})
	w.retired = without(w.retired, image)
}

// releaseOf returns the index at which the user last submitted an image before the given one.
func (d *disk) releaseOf(image string, before uint64) (index uint64) {
	for _, r := range d.releases {
		if r.image == image && r.index < before {
			index = r.index
		}
	}
	return index
}

// follows reports whether a write is that of another image than a release's, which the user submitted later.
func (x write) follows(r release) bool { return x.image != r.image && x.release > r.index }

// isNewerThan reports whether a later release was the last to write to the volume.
func (c *contents) isNewerThan(r release) bool {
	return len(c.writes) > 0 && c.writes[len(c.writes)-1].follows(r)
}

// contentsOf returns the volume of a slot.
func (w *world) contentsOf(slot int) *contents {
	if !w.perSlot {
		slot = 0
	}
	return &w.volumes[slot]
}

// answers reports whether an allocation acknowledges writes. Clients find it through its service once its check has
// passed, and at a static port from its start.
func (w *world) answers(snap *state.Snapshot, a *state.Alloc) bool {
	if a.ClientStatus != state.ClientRunning || a.Fenced {
		return false
	}

	g := groupOf(snap, a)
	return !programOf(g).is(imageCrashing) && (w.staticPort || checkStatus(g, a) == state.CheckPassing)
}

// recordWrites lets the allocations write that have started, or have ceased to answer, since an earlier state. The
// acknowledged writes come last, so that no snapshot of a running allocation has them.
func (w *world) recordWrites(before *state.Snapshot) {
	for _, a := range w.allocs() {
		old := before.Alloc(a.ID)
		if old == nil || old == a || a.TaskGroup != mainGroup {
			continue
		}

		starts := old.ClientStatus == state.ClientPending && a.ClientStatus == state.ClientRunning
		if starts {
			w.checkStart(a)
		}
		if w.volume && (starts || (w.answers(before, old) && !w.answers(w.snap, a))) {
			image, c := w.programOf(a).image, w.contentsOf(a.Index)
			next := write{image, w.releaseOf(image, a.CreateIndex), w.snap.Index(), !starts}
			c.writes = append(slices.Clip(c.writes), next)
		}
	}
}

// checkStart checks that an allocation may start, before it has written anything.
func (w *world) checkStart(a *state.Alloc) {
	image, c := w.programOf(a).image, w.contentsOf(a.Index)
	if slices.Contains(w.retired, image) && !w.refilled {
		w.violate("data/emptied", "%s starts with %s, which the user has scaled to 0", label(a), image)
	}
	if !w.mayOpen(release{image, w.releaseOf(image, w.snap.Index())}, c) {
		w.violate("data/downgrade", "%s starts with %s on the data of %s", label(a), image, lastWriter(c.writes))
	}

	if slices.Contains(c.opened, image) {
		return
	}
	c.opened = append(slices.Clip(c.opened), image)
	if image != w.submitted.taggedImage() {
		w.late = image
	}

	isComplete := func(s diskSnapshot) bool { return slices.Equal(s.writes, c.writes) && w.isRecorded(s.id) }
	if w.pool && !w.shared && len(c.writes) > 0 && !slices.ContainsFunc(w.snapshots, isComplete) {
		w.violate("data/unprotected", "%s starts, although no snapshot has all writes", image)
	}
}

// mayOpen is the rule for starting on a volume. It reads the job file's text, because the stored job may have settings
// that the user has not written.
func (w *world) mayOpen(r release, c *contents) bool {
	return !c.isNewerThan(r) || w.shared || w.hasSetting("auto_revert")
}

// isRecorded reports whether a deployment of the job names a snapshot.
func (w *world) isRecorded(id string) bool {
	for d := range w.snap.Deployments(w.app()) {
		if slices.ContainsFunc(d.Rollout.Snapshots, func(u state.UpdateSnapshot) bool { return u.ID == id }) {
			return true
		}
	}
	return false
}

func (w *world) takeSnapshot(volume string) (id string) {
	id = fmt.Sprint("s", w.snap.Index())
	w.snapshots = append(slices.Clip(w.snapshots), diskSnapshot{id, w.contentsOf(slotOf(volume)).writes})
	return id
}

// replaceData restores one snapshot of a restore.
func (w *world) replaceData(r *state.SnapshotRestore, from state.RestoredSnapshot) {
	c := w.contentsOf(slotOf(from.Volume))
	restored := w.snapshots[slices.IndexFunc(w.snapshots, func(s diskSnapshot) bool { return s.id == from.ID })].writes
	w.logf("volume %s returns from the data of %s to that of %s", from.Volume, lastWriter(c.writes),
		lastWriter(restored))

	isLost := func(x write) bool { return x.acknowledged && !slices.Contains(restored, x) }
	if i := slices.IndexFunc(c.writes, isLost); i >= 0 && r.CreateIndex != w.askedAt {
		w.violate("data/acknowledged", "a restore that nobody has asked for removes a write that %s has acknowledged",
			c.writes[i].image)
	}

	// A version need not have reached every slot, and another may have shared its volume.
	image := programOf(w.app().Group(mainGroup)).image
	if lastWriter(restored) != image && !w.perSlot && !w.shared {
		w.violate("data/version", "%s gets the data of %s", image, lastWriter(restored))
	}

	// The user has given up the release that served, together with its data.
	isOfServed := func(x write) bool { return release{x.image, x.release} == w.served }
	if r.CreateIndex == w.askedAt && !slices.ContainsFunc(restored, isOfServed) {
		w.served = release{}
	}
	c.writes = restored
}

// mayStayDown reports whether the rule can keep the version that has served off one of the volumes. That is no excuse
// if only releases that crash at once have followed it there, because the cluster must then restore the data.
func (w *world) mayStayDown() bool {
	if slices.Contains(w.retired, w.served.image) {
		return true
	}

	for i := range w.volumes {
		c := &w.volumes[i]
		if w.mayOpen(w.served, c) {
			continue
		}

		mayHaveAnswered := func(x write) bool {
			return x.follows(w.served) && !strings.HasPrefix(x.image, imageCrashing)
		}
		if !w.pool || slices.ContainsFunc(c.writes, mayHaveAnswered) {
			return true
		}
	}
	return false
}

// writeData writes what decides about the next start, snapshot or restore.
func (k *keyWriter) writeData() {
	w := k.w
	for _, c := range w.volumes {
		last := lastWriter(c.writes)
		hasAnswered := slices.ContainsFunc(c.writes, func(x write) bool { return x.acknowledged && x.image == last })
		k.writeProgram(program{image: cmp.Or(last, "empty")})
		fmt.Fprintln(k, hasAnswered, c.isNewerThan(w.served), len(c.opened) > 1)
	}
	if !w.pool {
		return
	}

	r := w.app().Rollout
	fmt.Fprintln(k, w.poolFull, r.Undone)
	for _, u := range r.Snapshots {
		fmt.Fprintln(k, u.Taken(), u.AfterStop, u.Used, u.Optional, u.Error)
	}
	for v := range w.snap.PoolVolumes() {
		fmt.Fprintln(k, v.NodeID, v.Pool.Move != nil, v.Pool.Frozen())
	}

	if restore := w.restore(); restore != nil {
		fmt.Fprintln(k, restore.Phase, restore.Automatic)
	} else if revert := w.dataRevert(); revert != nil {
		k.writeJob(revert.Job)
	}
}
