package pinning

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/panics"
)

// MarkSameBuilds sets CheckResult.SameBuild where a tag has moved only for architectures that the cluster lacks.
func (r *Resolver) MarkSameBuilds(
	ctx context.Context, cache *PlatformCache, now time.Time, results []images.CheckResult,
) {
	architectures := map[string]bool{}
	for n := range r.Snapshot.Nodes() {
		if !n.Removed() {
			architectures[n.Attributes["cpu.arch"]] = true
		}
	}

	builds := func(u images.Use, digest string) []string {
		return slices.DeleteFunc(r.manifests(ctx, cache, now, u, digest), func(entry string) bool {
			architecture, _, _ := strings.Cut(entry, "=")
			return !architectures[architecture]
		})
	}
	for i, result := range results {
		if result.Newest == "" || result.Newest == result.Digest {
			continue
		}

		// An image without an index, or one that cannot be read, counts as another build.
		if newest := builds(result.Use, result.Newest); len(newest) > 0 {
			results[i].SameBuild = slices.Equal(newest, builds(result.Use, result.Digest))
		}
	}
}

// manifests returns the entries of api.ImageAnswer.Manifests for a digest of a task's image, or nil.
func (r *Resolver) manifests(
	ctx context.Context, cache *PlatformCache, now time.Time, u images.Use, digest string,
) []string {
	key := cacheKey{u.Job.Namespace, digest}
	if _, known := cache.get(key, now); !known && r.Snapshot.Image(digest) == nil {
		q, err := r.queryFor(u.Job, u.Group, u.Task, u.Image+"@"+digest)
		if err != nil {
			return nil
		}

		q.platforms = true
		_ = panics.FromContext(ctx).Do(panics.API, func() error { // a panic is recorded
			r.ask(ctx, q)
			cache.put(key, q.answer, now)
			return nil
		})
	}

	cache.mu.Lock()
	defer cache.mu.Unlock()
	return strings.Fields(cache.answers[key].answer.Manifests)
}
