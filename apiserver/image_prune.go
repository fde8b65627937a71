package apiserver

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
)

// importTimes records when this server, as the leader, last registered each image. The state has only the time of the
// first import, but a pipeline may import an old image again in order to deploy it.
type importTimes struct {
	mu       sync.Mutex
	byDigest map[string]int64 // cluster time
}

func (t *importTimes) record(snap *state.Snapshot, digest string, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byDigest == nil {
		t.byDigest = map[string]int64{}
	}
	maps.DeleteFunc(t.byDigest, func(digest string, _ int64) bool { return snap.Image(digest) == nil })
	t.byDigest[digest] = now
}

func (t *importTimes) last(img *state.Image) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(img.CreatedAt, t.byDigest[img.Digest])
}

// listUnusedImages returns the candidates for pruning. A caller who has shares gets only those that it may remove.
func listUnusedImages(c *call, snap *state.Snapshot) ([]*state.Image, error) {
	p := parser{values: c.query}
	minAge := p.duration("min_age", images.MinPruneAge)
	visible, now := c.imageFilter(snap, api.CapImageWrite), c.clusterNow(snap)

	candidates := images.Unused
	if p.flag("expendable") {
		candidates = images.Expendable
	}
	return slices.DeleteFunc(candidates(snap), func(img *state.Image) bool {
		age := time.Duration(now - c.s.importTimes.last(snap.Image(img.Digest)))
		return max(age, 0) < minAge || !visible(img)
	}), p.err
}
