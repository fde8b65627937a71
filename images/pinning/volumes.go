package pinning

import (
	"cmp"
	"context"
	"time"

	"github.com/drover-io/drover/state"
)

// Imported returns the imported image that a task names, or nil.
func Imported(snap *state.Snapshot, t *state.Task) *state.Image {
	if _, ref := imageOf(t); ref.Name+ref.Digest != "" {
		return snap.FindImage(ref)
	}
	return nil
}

// Volumes returns the VOLUME directories that a registry has for a task's image, or nil if it does not tell.
func (r *Resolver) Volumes(
	ctx context.Context, cache *PlatformCache, now time.Time, j *state.Job, g *state.TaskGroup, t *state.Task,
) []string {
	image, ref := imageOf(t)
	if ref.Name == "" || r.paused() || r.Snapshot.CheckNamespace(j) != nil { // as in Pin
		return nil
	}
	if img := r.Snapshot.FindImage(ref); img != nil && len(img.Missing) == 0 { // no registry needs to have it
		return nil
	}

	key := cacheKey{j.Namespace, cmp.Or(ref.Digest, ref.Name)}
	if known, ok := cache.lookUp(key); ok {
		isFinal := known.answer.Inspected && ref.Digest != "" // a tag can move
		if isFinal || now.Sub(known.at) < unknownFor {
			return known.answer.VolumePaths()
		}
	}

	q, err := r.queryFor(j, g, t, image)
	if err != nil { // the task reports a login that cannot be read
		return nil
	}
	q.platforms = true
	r.ask(ctx, q)
	cache.put(key, q.answer, now)
	return q.answer.VolumePaths()
}

func (c *PlatformCache) lookUp(key cacheKey) (cachedAnswer, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.answers[key]
	return a, ok
}
