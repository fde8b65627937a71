package pinning

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

const (
	// maxRemembered limits the entries of a PlatformCache.
	maxRemembered = 4096
	// unknownFor is how long a failed query is not repeated, so that a plan and its submission wait only once.
	unknownFor = 30 * time.Second
	// maxPlatformBytes limits what a registry can add to a job for each image.
	maxPlatformBytes = 1024
	// maxVolumeBytes limits the VOLUME directories that are remembered for each image.
	maxVolumeBytes = 4096
	// maxManifestBytes limits the entries of an index that are remembered for each image.
	maxManifestBytes = 4096
)

// PlatformCache remembers the registries' answers, because Docker Hub counts each as a pull. It is safe for concurrent
// use, and the zero value is ready.
type PlatformCache struct {
	mu      sync.Mutex
	answers map[cacheKey]cachedAnswer
}

// cacheKey includes the namespace, so that none learns about another's private image.
type cacheKey struct{ namespace, digest string }

type cachedAnswer struct {
	state.ImagePlatforms
	at     time.Time
	answer api.ImageAnswer // only Volumes, Inspected, Built and Manifests
}

func (c *PlatformCache) get(key cacheKey, now time.Time) (_ state.ImagePlatforms, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.answers[key]
	return a.ImagePlatforms, ok && (a.Platforms != nil || now.Sub(a.at) < unknownFor)
}

func (c *PlatformCache) put(key cacheKey, answer api.ImageAnswer, now time.Time) {
	a := cachedAnswer{ImagePlatforms: state.ImagePlatforms{Digest: key.digest, Indexed: answer.Indexed}, at: now}
	if len(answer.Volumes) <= maxVolumeBytes {
		a.answer = api.ImageAnswer{Volumes: answer.Volumes, Inspected: answer.Inspected, Built: answer.Built}
	}
	if len(answer.Manifests) <= maxManifestBytes {
		a.answer.Manifests = answer.Manifests
	}

	isPlain := strings.Trim(answer.Platforms, "abcdefghijklmnopqrstuvwxyz0123456789/,._-") == ""
	if answer.Platforms != "" && isPlain && len(answer.Platforms) <= maxPlatformBytes {
		a.Platforms = strings.Split(answer.Platforms, ",")
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answers == nil || len(c.answers) >= maxRemembered {
		c.answers = map[cacheKey]cachedAnswer{}
	}
	c.answers[key] = a
}

// Describe sets the ImagePlatforms of jobs to what the registries say about the pinned images that are new to them. An
// image that cannot be read gets no entry.
func (r *Resolver) Describe(ctx context.Context, cache *PlatformCache, now time.Time, jobs ...*state.Job) {
	if r.paused() {
		return
	}

	var queries errgroup.Group
	queries.SetLimit(parallelQueries)
	asked := map[cacheKey]bool{}
	for _, j := range jobs {
		r.eachNewImage(j, func(g *state.TaskGroup, t *state.Task, key cacheKey) {
			if _, known := cache.get(key, now); known || asked[key] {
				return
			}
			asked[key] = true

			image, _ := imageOf(t)
			q, err := r.queryFor(j, g, t, image)
			if err != nil { // the task reports a login that cannot be read
				return
			}
			q.platforms = true
			queries.Go(func() error {
				return panics.FromContext(ctx).Do(panics.API, func() error {
					r.ask(ctx, q)
					cache.put(key, q.answer, now)
					return nil
				})
			})
		})
	}
	_ = queries.Wait() // panics are recorded

	for _, j := range jobs {
		r.eachNewImage(j, func(_ *state.TaskGroup, _ *state.Task, key cacheKey) {
			if known, _ := cache.get(key, now); known.Platforms != nil && j.PlatformsOf(key.digest) == nil {
				j.ImagePlatforms = append(j.ImagePlatforms, known)
			}
		})
	}
}

// eachNewImage visits the tasks with a pinned image about which only a registry knows enough.
func (r *Resolver) eachNewImage(j *state.Job, visit func(*state.TaskGroup, *state.Task, cacheKey)) {
	if r.Snapshot.CheckNamespace(j) != nil { // as in Pin
		return
	}

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			_, ref := imageOf(&g.Tasks[k])
			if ref.Name == "" || ref.Digest == "" || r.Snapshot.VersionWithImage(j, ref.Digest) != nil {
				continue
			}

			// Nodes pull the platforms that an import lacks.
			if img := r.Snapshot.FindImageFor(j.Namespace, ref); img == nil || len(img.Missing) > 0 {
				visit(g, &g.Tasks[k], cacheKey{j.Namespace, ref.Digest})
			}
		}
	}
}

// Suits returns whether a node has what a group requires, apart from the platforms of its images.
type Suits func(*state.Snapshot, *state.Job, *state.TaskGroup) func(*state.Node) bool

// CheckPlatforms refuses a job if a group has suitable nodes, and none of them can run its images. A group that waits
// for nodes passes, and so does one that is already stored with the same problem.
func CheckPlatforms(snap *state.Snapshot, job *state.Job, suits Suits) *api.Error {
	j, stored := *job, snap.Job(job.Namespace, job.ID)
	j.ImagePlatforms = snap.PlatformsFor(job)

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		img, have := unrunnable(snap, &j, g, suits)
		if img == nil {
			continue
		}
		if stored != nil && stored.Group(g.Name) != nil {
			if old, _ := unrunnable(snap, stored, stored.Group(g.Name), suits); old != nil && old.Digest == img.Digest {
				continue
			}
		}

		remedy := fmt.Sprintf("build it with `docker build --platform %s`, also if its program is cross-compiled; "+
			"to wait for other nodes instead, add a constraint on ${attr.cpu.arch}", have[0])
		return api.NewError(api.CodeInvalid, remedy,
			"job %q: wrong architecture: %s, but the nodes for group %q are %s",
			j.ID, img, g.Name, strings.Join(have, ", "))
	}
	return nil
}

// unrunnable returns an image that keeps a group from all nodes that suit it, and their platforms, or nil.
func unrunnable(
	snap *state.Snapshot, j *state.Job, g *state.TaskGroup, suits Suits,
) (img *taskconfig.PlatformImage, have []string) {
	images := taskconfig.PlatformImages(j, g)
	if len(images) == 0 {
		return nil, nil
	}

	isSuitable := suits(snap, j, g)
	for n := range snap.Nodes() {
		if n.Removed() || !isSuitable(n) {
			continue
		}
		if img = taskconfig.UnsupportedImage(images, n); img == nil {
			return nil, nil
		}
		have = append(have, taskconfig.NodePlatform(n))
	}
	slices.Sort(have)
	return img, slices.Compact(have)
}
