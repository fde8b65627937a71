package imageleader

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

const (
	// maxQueries limits the concurrent queries of registries.
	maxQueries = 32
	// retryInterval is how soon an unsettled tag is resolved again. deniedInterval is longer, because registries lock
	// accounts after wrong logins.
	retryInterval  = 5 * time.Minute
	deniedInterval = time.Hour
	maxWarnings    = 10
)

// tagStatus is an unpinned tag that a node has pulled for a service. It is immutable once the directory has it.
type tagStatus struct {
	versionImage
	running     []string // the sorted digests that it has on the nodes that run it
	answer      imageshare.TagAnswer
	askedAt     time.Time
	unprotected bool // a failover would not find the running build or a newer one
}

// tagKey includes the pool, because its nodes may be the only witnesses of the digest.
func tagKey(tag imageshare.ImageUse, pool string) string {
	return tag.Tenant + " " + pool + " " + tag.Name
}

func pin(tag imageshare.ImageUse, digest string) imageshare.ImageUse {
	return imageshare.ImageUse{Name: imageshare.Name(tag.Name + "@" + digest), Tenant: tag.Tenant}
}

// UseResolver sets the function that ResolveTags calls.
func (d *Directory) UseResolver(resolve imageshare.TagResolver) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resolve = resolve
}

// ResolveTags asks the registries about the tags that nodes have newly pulled, and returns the changes to commit. It
// must not be called concurrently.
func (d *Directory) ResolveTags(ctx context.Context, snap *state.Snapshot, now time.Time) (cmd state.UpdateTagDigests) {
	d.mu.Lock()
	resolve := d.resolve
	var tags map[string]*tagStatus
	if resolve != nil && !snap.Passive() {
		tags, cmd.Delete = d.observeTags(snap, now)
	}
	d.mu.Unlock()

	var queries errgroup.Group
	queries.SetLimit(maxQueries)
	for _, t := range tags {
		if !t.askedAt.IsZero() {
			continue
		}
		queries.Go(func() error {
			t.askedAt, t.answer.Denied = now, true // in case of a panic
			return panics.FromContext(ctx).Do(panics.API, func() error {
				t.answer = resolve(ctx, t.TaskImage)
				return nil
			})
		})
	}
	_ = queries.Wait() // panics are recorded
	if ctx.Err() != nil {
		return state.UpdateTagDigests{}
	}

	for key, t := range tags {
		old := storedDigest(snap, key)
		row := t.decide(old)
		t.unprotected = t.answer.Digest == "" && !slices.Contains(t.running, row.Digest)
		if row.Digest != old.Digest {
			row.Since = now.UnixNano()
		}
		if row != old {
			cmd.Put = append(cmd.Put, row)
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.tags = tags
	return cmd
}

func storedDigest(snap *state.Snapshot, key string) state.TagDigest {
	if row := snap.TagDigest(key); row != nil {
		return *row
	}
	return state.TagDigest{Key: key}
}

// decide returns the new row of a tag. As when a job is pinned, a node's word counts only if the leader cannot ask the
// registry. It never replaces the registry's, so an outage gives the nodes no say.
func (t *tagStatus) decide(row state.TagDigest) state.TagDigest {
	runs := slices.Contains(t.running, row.Digest)
	switch {
	case row.Confirmed && runs && !slices.Contains(t.running, t.answer.Digest): // no task has the newer build
	case t.answer.Digest != "":
		row.Digest, row.Confirmed = t.answer.Digest, true
	case !t.answer.Denied && !row.Confirmed && !runs && len(t.running) > 0:
		row.Digest = t.running[0]
	}
	return row
}

// observeTags returns the tags whose rows may be outdated, and the keys of the rows to delete. askedAt is zero for the
// tags to resolve.
func (d *Directory) observeTags(snap *state.Snapshot, now time.Time) (tags map[string]*tagStatus, unused []string) {
	d.demands.update(snap)
	for row := range snap.TagDigests() {
		if d.demands.byTag[row.Key] == nil {
			unused = append(unused, row.Key)
		}
	}

	tags = map[string]*tagStatus{}
	pulled := d.pulledTags()
	for key, images := range d.demands.byTag {
		t := observeTag(snap, images, pulled[imageshare.ID(images[0].Name)])
		if t == nil {
			continue
		}

		row := storedDigest(snap, key)
		held := len(d.holders(snap, pin(t.use, row.Digest))) > 0
		unchanged := row.Confirmed && slices.Equal(t.running, []string{row.Digest})
		if idle := len(t.running) == 0 && row.Digest != ""; unchanged || idle {
			continue
		}

		if old := d.tags[key]; old != nil && slices.Equal(old.running, t.running) && !old.expired(held, now) {
			t.answer, t.askedAt = old.answer, old.askedAt
		}
		tags[key] = t
	}
	return tags, unused
}

// expired reports whether to ask the registry again. held is set if a node has the recorded image.
func (t *tagStatus) expired(held bool, now time.Time) bool {
	if t.answer.Denied {
		return now.Sub(t.askedAt) > deniedInterval
	}
	settled := held && t.answer.Digest != ""
	return !settled && now.Sub(t.askedAt) > retryInterval
}

// pulledTags returns the copies that were pulled by a tag, by the IDs of the tag and the node.
func (d *Directory) pulledTags() map[string]map[string]imageshare.ImageCopy {
	pulled := map[string]map[string]imageshare.ImageCopy{}
	for nodeID, r := range d.reports {
		for _, c := range r.Copies {
			if !state.ValidDigest(c.Digest) {
				continue
			}
			if pulled[c.Tag] == nil {
				pulled[c.Tag] = map[string]imageshare.ImageCopy{}
			}
			pulled[c.Tag][nodeID] = c
		}
	}
	return pulled
}

// observeTag returns nil if a tag needs no spare copy. images are its uses, and copies are by node ID.
func observeTag(snap *state.Snapshot, images []versionImage, copies map[string]imageshare.ImageCopy) *tagStatus {
	kept := slices.IndexFunc(images, func(img versionImage) bool { return img.keep && img.inService })
	if kept < 0 || len(copies) == 0 {
		return nil
	}
	if snap.FindImageFor(images[kept].Job.Namespace, state.ImageRef{Name: images[kept].Name}) != nil {
		return nil // imported
	}

	t := &tagStatus{versionImage: images[kept]}
	digests := map[string]bool{}
	for _, img := range images {
		for _, a := range runningAllocs(snap, img) {
			if c := copies[a.NodeID]; grants(c, img.use.Tenant) {
				t.versionImage = img // its credentials have worked
				digests[c.Digest] = true
			}
		}
	}
	t.running = slices.Sorted(maps.Keys(digests))
	return t
}

// runningAllocs returns the allocations that run a kept image.
func runningAllocs(snap *state.Snapshot, img versionImage) (allocs []*state.Alloc) {
	if !img.keep {
		return nil
	}
	for a := range snap.AllocsByJob(img.Job.Namespace, img.Job.ID) {
		usesImage := a.JobVersion == img.Job.Version && a.TaskGroup == img.Group.Name
		if usesImage && a.IsToRun() && a.ClientStatus == state.ClientRunning {
			allocs = append(allocs, a)
		}
	}
	return allocs
}

// Warnings returns the running tags whose digests the leader could not record. visible may be nil.
func (d *Directory) Warnings(visible func(namespace string) bool) (warnings []state.Problem) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, key := range slices.Sorted(maps.Keys(d.tags)) {
		t := d.tags[key]
		hidden := visible != nil && !visible(t.Job.Namespace)
		if hidden || !t.unprotected || len(t.running) == 0 {
			continue
		}

		cause := "The leader cannot query its registry"
		if t.answer.Denied {
			cause = "Its registry denies the tag or the job's credentials"
		}
		warnings = append(warnings, state.Problem{
			Kind: state.ProblemDriver, What: "image has no spare copy",
			Subject: state.Subject{Type: "job", ID: t.Job.ID, Name: t.Job.ID, Namespace: t.Job.Namespace},
			Why: fmt.Sprintf("Image %s is not pinned. %s, so other nodes cannot verify the running build. To trust "+
				"it, name it %[1]s@%[3]s in the job.", t.Name, cause, t.running[0]),
			Suggestions: []state.Suggested{
				{Text: "List the registry logins", Command: wording.Command("registry list", t.Job.Namespace)},
			},
		})
	}
	return warnings[:min(len(warnings), maxWarnings)]
}
