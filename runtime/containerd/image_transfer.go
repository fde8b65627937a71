package containerd

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// transfer tracks an image that is being fetched from a registry or from other nodes.
type transfer struct {
	lease     string                // containerd lease of a registry pull
	lastError atomic.Pointer[error] // of the last failed attempt
	received  atomic.Int64          // bytes of blobs, including those that are not stored
	awaited   atomic.Int64          // how often another node was found to be downloading the image for this one

	blobsMu sync.Mutex
	blobs   map[digest.Digest]transferBlob // manifests, config and layers seen so far
	size    int64                          // size of the image; 0 means the sum of its blobs
}

// transferBlob is the size and ingest ref of a blob.
type transferBlob struct {
	size int64
	ref  string
}

// receive records that bytes of a blob have arrived.
func (t *transfer) receive(n int) { t.received.Add(int64(n)) }

// addBlob records a blob that is about to be fetched.
func (t *transfer) addBlob(desc ocispec.Descriptor, ref string) {
	t.blobsMu.Lock()
	defer t.blobsMu.Unlock()
	if t.blobs == nil {
		t.blobs = map[digest.Digest]transferBlob{}
	}
	t.blobs[desc.Digest] = transferBlob{desc.Size, ref}
}

func (t *transfer) snapshot() map[digest.Digest]transferBlob {
	t.blobsMu.Lock()
	defer t.blobsMu.Unlock()
	out := make(map[digest.Digest]transferBlob, len(t.blobs))
	for d, p := range t.blobs {
		out[d] = p
	}
	return out
}

// refs returns the ingest refs of the blobs.
func (t *transfer) refs() []string {
	var out []string
	for _, p := range t.snapshot() {
		out = append(out, p.ref)
	}
	return out
}

// progress returns the bytes received and the size of the image, as far as it is known.
func (t *transfer) progress(ctx context.Context, s *session) (done, total int64) {
	cs := s.ContentStore()
	for dgst, p := range t.snapshot() {
		total += p.size
		if st, err := cs.Status(ctx, p.ref); err == nil {
			done += min(st.Offset, p.size)
		} else if _, err := cs.Info(ctx, dgst); err == nil {
			done += p.size
		}
	}
	return done, max(total, t.size)
}

// activity is like progress, but changes with every byte that arrives. containerd stores a download in steps of
// 1 MiB, and a blob that is only verified is not stored at all.
func (t *transfer) activity(ctx context.Context, s *session) (done, total int64) {
	done, total = t.progress(ctx, s)
	received := t.received.Load()
	return done + received, total + received
}

// transferSet holds the transfers in progress, under each name of their images.
type transferSet struct {
	mu      sync.Mutex
	byName  map[string]*transfer
	waiting map[string]int // number of tasks, by the key of their pull
}

// ownedName qualifies a name with the result of pullOwner.
func ownedName(name, owner string) string { return name + " " + owner }

// await records that a task waits for a pull, until done is called.
func (s *transferSet) await(key string) (done func()) {
	s.addWaiting(key, 1)
	return func() { s.addWaiting(key, -1) }
}

func (s *transferSet) addWaiting(key string, n int) (total int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == nil {
		s.waiting = map[string]int{}
	}

	s.waiting[key] += n
	if s.waiting[key] == 0 {
		delete(s.waiting, key)
	}
	return s.waiting[key]
}

// waitAbandoned returns when ctx is done, or no task waits for a pull at the end of an interval. A job chooses its
// timeout, so the pulls of stopped jobs could otherwise accumulate.
func (s *transferSet) waitAbandoned(ctx context.Context, key string, interval time.Duration) {
	for pause.For(ctx, interval) == nil {
		if s.addWaiting(key, 0) == 0 {
			return
		}
	}
}

// add registers a transfer until remove is called. A later transfer with the same name replaces it.
func (s *transferSet) add(t *transfer, names ...string) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName == nil {
		s.byName = map[string]*transfer{}
	}
	for _, name := range names {
		s.byName[name] = t
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, name := range names {
			if s.byName[name] == t {
				delete(s.byName, name)
			}
		}
	}
}

func (s *transferSet) find(name string) *transfer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byName[name]
}

// activeRefs returns the ingest refs and lease IDs of all transfers in progress.
func (s *transferSet) activeRefs() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]bool{}
	for _, t := range s.byName {
		out[t.lease] = true
		for _, ref := range t.refs() {
			out[ref] = true
		}
	}
	return out
}

// transferOf returns the transfer of a task's image, or nil if it is not being fetched.
func (d *Driver) transferOf(spec runtime.TaskSpec) *transfer {
	name, _ := spec.Config["image"].(string)
	name = taskconfig.NormalizeImage(name)
	var t *transfer
	if named, err := reference.ParseDockerRef(name); err == nil {
		ref := named.String() // from a registry
		t = cmp.Or(d.pulls.find(ownedName(ref, spec.ImageUser.Tenant)), d.pulls.find(ownedName(ref, "")))
	}
	if ref, err := state.ParseImage(name); err == nil && t == nil {
		if t = d.pulls.find(ref.Digest); t == nil && ref.Digest == "" {
			t = d.pulls.find(ref.Name) // from other nodes
		}
	}
	return t
}

// PullError implements runtime.PullRetrier.
func (d *Driver) PullError(spec runtime.TaskSpec) error {
	if t := d.transferOf(spec); t != nil && t.lastError.Load() != nil {
		return *t.lastError.Load()
	}
	return nil
}

// PullActivity returns a number that grows while a task's image arrives, on this node or on one that it waits for.
func (d *Driver) PullActivity(spec runtime.TaskSpec) int64 {
	if t := d.transferOf(spec); t != nil {
		return t.received.Load() + t.awaited.Load()
	}
	return 0
}

// PullProgress reports how much of a task's image has been received. ok is false if it is not being fetched.
func (d *Driver) PullProgress(ctx context.Context, spec runtime.TaskSpec) (done, total int64, ok bool) {
	t := d.transferOf(spec)
	if t == nil {
		return 0, 0, false
	}
	s, ctx, err := d.session(ctx)
	if err != nil {
		return 0, 0, false
	}
	done, total = t.progress(ctx, s)
	return done, total, total > 0
}
