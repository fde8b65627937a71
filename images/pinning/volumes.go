package pinning

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Imported returns the imported image that a task of a namespace names, or nil.
func Imported(snap *state.Snapshot, namespace string, t *state.Task) *state.Image {
	if _, ref := imageOf(t); ref.Name+ref.Digest != "" {
		return snap.FindImageFor(namespace, ref)
	}
	return nil
}

// Volumes returns the VOLUME directories that a registry has for a task's image, or nil if it does not tell.
func (r *Resolver) Volumes(
	ctx context.Context, cache *PlatformCache, now time.Time, j *state.Job, g *state.TaskGroup, t *state.Task,
) []string {
	return r.inspect(ctx, cache, now, j, g, t).VolumePaths()
}

// CheckNotOlder returns an error if a group that keeps data has an image in next that was built before its image in
// old. The jobs must differ only in their digests. Images that state no time pass.
func (r *Resolver) CheckNotOlder(ctx context.Context, cache *PlatformCache, now time.Time, old, next *state.Job) error {
	for i := range next.TaskGroups {
		g, before := &next.TaskGroups[i], &old.TaskGroups[i]
		for k := range g.Tasks {
			_, to := imageOf(&g.Tasks[k])
			if _, from := imageOf(&before.Tasks[k]); from == to || !g.KeepsData() {
				continue
			}

			built := r.inspect(ctx, cache, now, next, g, &g.Tasks[k]).Built
			if built != 0 && built < r.inspect(ctx, cache, now, old, before, &before.Tasks[k]).Built {
				return fmt.Errorf("the tag has moved back to an earlier build, which may not be able to read the "+
					"data of group %q; to deploy it anyway, run %s", g.Name,
					wording.InlineCommand("job update", next.Namespace, next.ID))
			}
		}
	}
	return nil
}

// inspect returns what a registry says about the configuration of a task's image.
func (r *Resolver) inspect(
	ctx context.Context, cache *PlatformCache, now time.Time, j *state.Job, g *state.TaskGroup, t *state.Task,
) api.ImageAnswer {
	image, ref := imageOf(t)
	if ref.Name == "" || r.paused() || r.Snapshot.CheckNamespace(j) != nil { // as in Pin
		return api.ImageAnswer{}
	}
	if img := r.Snapshot.FindImageFor(j.Namespace, ref); img != nil && len(img.Missing) == 0 {
		return api.ImageAnswer{} // no registry needs to have it
	}

	key := cacheKey{j.Namespace, cmp.Or(ref.Digest, ref.Name)}
	if known, ok := cache.lookUp(key); ok {
		isFinal := known.answer.Inspected && ref.Digest != "" // a tag can move
		if isFinal || now.Sub(known.at) < unknownFor {
			return known.answer
		}
	}

	q, err := r.queryFor(j, g, t, image)
	if err != nil { // the task reports a login that cannot be read
		return api.ImageAnswer{}
	}
	q.platforms = true
	r.ask(ctx, q)
	cache.put(key, q.answer, now)
	return q.answer
}

func (c *PlatformCache) lookUp(key cacheKey) (cachedAnswer, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.answers[key]
	return a, ok
}
