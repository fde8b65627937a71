package containerd

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime/diskspace"
)

// TestTidy runs its cases sequentially, because each one inspects all images of the daemon.
func TestTidy(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		for name, f := range map[string]func(*testing.T, *host){
			"by age": testTidyByAge, "by disk use": testTidyByDisk, "in use": testTidyInUse,
			"being pulled": testTidyPulled, "disabled": testTidyOff,
			"abandoned downloads": testTidyDownloads, "needed": testTidyNeeded, "kept": testTidyKept,
		} {
			t.Run(name, func(t *testing.T) { f(t, h) })
		}
	})
}

// gcFixture is a driver with image garbage collection, on a daemon without images.
type gcFixture struct {
	t   *testing.T
	d   *Driver
	s   *session
	ctx context.Context
	now time.Time

	needed []string
	short  bool
}

func newGCFixture(t *testing.T, h *host, gc ImageGC) *gcFixture {
	t.Helper()
	d := h.driver(t, "n-"+slug(t.Name(), 40), func(c *Config) { c.Images = gc })
	s, ctx, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	all, err := s.ImageService().List(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, img := range all { // left by earlier tests
		if err := s.ImageService().Delete(ctx, img.Name); err != nil {
			t.Fatal(err)
		}
	}
	return &gcFixture{t: t, d: d, s: s, ctx: ctx, now: time.Now().Add(1000 * time.Hour)}
}

// pulled pulls an image and marks it as unused for the given time.
func (f *gcFixture) pulled(seed string, unused time.Duration) *stubRegistry {
	f.t.Helper()
	s := newStubRegistry(f.t, randomImage(f.t, seed, 1000), noFaults)
	if _, err := ensure(f.t, f.d, map[string]any{"image": s.name()}); err != nil {
		f.t.Fatal(err)
	}
	f.label(s.name(), labelUsed, f.now.Add(-unused).UTC().Format(time.RFC3339))
	return s
}

func (f *gcFixture) label(name, key, value string) {
	f.t.Helper()
	if _, err := f.s.ImageService().Update(f.ctx, c8dimages.Image{Name: name, Labels: map[string]string{key: value}},
		"labels."+key); err != nil {
		f.t.Fatal(err)
	}
}

func (f *gcFixture) has(name string) bool {
	f.t.Helper()
	_, err := f.s.ImageService().Get(f.ctx, name)
	if err != nil && !errdefs.IsNotFound(err) {
		f.t.Fatal(err)
	}
	return err == nil
}

// tidy runs the garbage collector. Each disk usage query returns the next percentage, and the last one repeats.
func (f *gcFixture) tidy(percent ...int) {
	f.t.Helper()
	use := func(path string) (diskspace.Space, error) {
		if path != f.s.root || len(percent) == 0 {
			f.t.Errorf("unexpected disk usage query for %q", path)
			return diskspace.Space{}, nil
		}
		p := percent[0]
		percent = percent[min(1, len(percent)-1):]
		return diskspace.Space{Total: diskspace.Size{Bytes: 100}, Free: diskspace.Size{Bytes: int64(100 - p)}}, nil
	}
	f.d.ages = imageAges{} // as if the agent had run since each last use
	needed, short := func() []string { return f.needed }, func() bool { return f.short }
	if err := f.d.tidyImages(f.ctx, f.s, f.now, use, needed, short); err != nil {
		f.t.Error(err)
	}
}

func testTidyByAge(t *testing.T, h *host) {
	f := newGCFixture(t, h, ImageGC{Enabled: true, Delay: 3 * time.Hour})
	old := f.pulled("old", 4*time.Hour)
	young := f.pulled("young", 2*time.Hour)
	imported := f.pulled("imported", 900*time.Hour)
	f.label(imported.name(), labelImported, "cluster-1")
	before := snapshotsOf(t, f.ctx, f.s)
	f.tidy()
	if f.has(old.name()) || !f.has(young.name()) || !f.has(imported.name()) {
		t.Errorf("old %v, young %v, imported %v", f.has(old.name()), f.has(young.name()), f.has(imported.name()))
	}
	for path := range old.files {
		if dgst := path[strings.LastIndex(path, "/")+1:]; strings.Contains(dgst, ":") {
			if _, err := f.s.ContentStore().Info(f.ctx, digest.Digest(dgst)); !errdefs.IsNotFound(err) {
				t.Errorf("%s is still on the disk: %v", path, err)
			}
		}
	}
	if after := snapshotsOf(t, f.ctx, f.s); len(after) >= len(before) {
		t.Errorf("the image's snapshots remain: %v, before %v", after, before)
	}
	if _, err := ensure(t, f.d, map[string]any{"image": old.name()}); err != nil {
		t.Errorf("cannot pull the image again: %v", err)
	}
}

func testTidyByDisk(t *testing.T, h *host) {
	f := newGCFixture(t, h, ImageGC{Enabled: true, DiskPercent: 80})
	oldest := f.pulled("oldest", 3*time.Hour)
	middle := f.pulled("middle", 2*time.Hour)
	newest := f.pulled("newest",
		time.Hour)
	just := f.pulled("just", time.Minute)
	f.tidy(80)
	if !f.has(oldest.name()) {
		t.Fatal("an image was removed although the disk is not above the limit")
	}
	f.tidy(95, 85, 79)
	if f.has(oldest.name()) || f.has(middle.name()) || !f.has(newest.name()) {
		t.Errorf("the oldest %v, the middle one %v, the newest %v", f.has(oldest.name()), f.has(middle.name()),
			f.has(newest.name()))
	}
	f.tidy(99)
	if f.has(newest.name()) || !f.has(just.name()) {
		t.Errorf("on a disk that stays full, present: newest %v, just requested %v", f.has(newest.name()),
			f.has(just.name()))
	}
}

func testTidyInUse(t *testing.T, h *host) {
	f := newGCFixture(t, h, ImageGC{Enabled: true, Delay: time.Hour, DiskPercent: 1})
	s := newStubRegistry(t, uniqueImage(t, h, "used"), noFaults)
	spec := h.task(t, f.d, "sleep")
	spec.Config["image"] = s.name()
	start(t, f.d, spec)
	f.tidy(99)
	if !f.has(s.name()) {
		t.Fatal("the image of a running container was removed")
	}
	h.remove(t, f.d, spec.ID)
	f.tidy(99)
	if f.has(s.name()) {
		t.Error("the image of a removed container was kept")
	}
}

// testTidyPulled checks that an unused image is kept while it is being pulled again for a task.
func testTidyPulled(t *testing.T, h *host) {
	f := newGCFixture(t, h, ImageGC{Enabled: true, Delay: time.Hour})
	gate := make(chan struct{})
	n := &countdown{}
	s := newStubRegistry(t, randomImage(t, "first", 1000), func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isBlob(r) && n.take() {
				select {
				case <-gate:
				case <-r.Context().Done():
				}
			}
			next.ServeHTTP(w, r)
		})
	})
	config := map[string]any{"image": s.name(), "force_pull": true}
	if _, err := ensure(t, f.d, config); err != nil {
		t.Fatal(err)
	}
	s.publish(t, randomImage(t, "second", 1000))
	n.mu.Lock()
	n.left = 1 << 30
	n.mu.Unlock()
	requested := len(s.requestsTo("/blobs/"))
	pulled := make(chan error, 1)
	go func() {
		_, err := ensure(t, f.d, config)
		pulled <- err
	}()
	waitfor.Until(t, "the second image is being pulled", func() bool {
		return len(s.requestsTo("/blobs/")) > requested
	})
	f.tidy()
	if !f.has(s.name()) {
		t.Error("an image was removed while it was being pulled")
	}
	close(gate)
	if err := <-pulled; err != nil {
		t.Error(err)
	}
	f.tidy()
	if f.has(s.name()) {
		t.Error("the image was kept after the pull")
	}
}

func testTidyOff(t *testing.T, h *host) {
	f := newGCFixture(t, h, ImageGC{Delay: time.Nanosecond, DiskPercent: 1})
	s := f.pulled("kept", 900*time.Hour)
	f.label(s.name(), labelUsed, time.Now().Add(-900*time.Hour).UTC().Format(time.RFC3339))
	if err := f.d.Tidy(t.Context()); err != nil || !f.has(s.name()) {
		t.Errorf("with image_gc disabled: image present = %v, %v", f.has(s.name()), err)
	}
}

// testTidyDownloads checks that the downloads of dead agents are removed once they are stale, and active ones are kept.
func testTidyDownloads(t *testing.T, h *host) {
	f := newGCFixture(t, h, ImageGC{Enabled: true})
	cs := f.s.ContentStore()
	for _, ref := range []string{"layer-sha256:left", "drover-fetch-sha256:running"} {
		w, err := content.OpenWriter(f.ctx, cs, content.WithRef(ref))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte("half of it")); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"left", "running"} { // leases retain the completed blobs
		if _, err := f.s.LeasesService().Create(f.ctx, leases.WithID(f.d.pullLeasePrefix()+id)); err != nil {
			t.Fatal(err)
		}
	}
	active := &transfer{lease: f.d.pullLeasePrefix() + "running"}
	active.addBlob(ocispec.Descriptor{Digest: "sha256:running"}, "drover-fetch-sha256:running")
	end := f.d.pulls.add(active, "x")
	remaining := func() []string {
		list, err := cs.ListStatuses(f.ctx)
		if err != nil {
			t.Fatal(err)
		}
		var refs []string
		for _, st := range list {
			refs = append(refs, st.Ref)
		}
		allLeases, err := f.s.LeasesService().List(f.ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range allLeases {
			if id, ok := strings.CutPrefix(l.ID, f.d.pullLeasePrefix()); ok {
				refs = append(refs, "lease "+id)
			}
		}
		slices.Sort(refs)
		return refs
	}
	for _, c := range []struct {
		later time.Duration
		end   bool
		want  []string
	}{
		{0, false, []string{"drover-fetch-sha256:running", "layer-sha256:left", "lease left", "lease running"}},
		{3 * time.Hour, false, []string{"drover-fetch-sha256:running", "lease running"}},
		{3 * time.Hour, true, nil},
	} {
		if c.end {
			end()
		}
		if err := f.d.tidyDownloads(f.ctx, f.s, time.Now().Add(c.later)); err != nil {
			t.Error(err)
		}
		if got := remaining(); !slices.Equal(got, c.want) {
			t.Errorf("after %s (finished: %v): %v, want %v", c.later, c.end, got, c.want)
		}
	}
	if err := f.d.Tidy(t.Context()); err != nil {
		t.Error(err)
	}
}

func testTidyNeeded(t *testing.T, h *host) {
	f := newGCFixture(t, h, ImageGC{Enabled: true, DiskPercent: 80})
	needed, recent := f.pulled("needed", time.Hour).name(), f.pulled("recent", time.Minute).name()
	f.needed = []string{needed}

	f.tidy(82)
	if !f.has(recent) {
		t.Error("a recent image was removed before space was low")
	}
	f.short = true
	f.tidy(70)
	if !f.has(needed) || f.has(recent) {
		t.Errorf("has the needed image: %t, has the unused one: %t", f.has(needed), f.has(recent))
	}
}

func TestNeededImageMayBeAbbreviated(t *testing.T) {
	const local = "docker.io/library/redis:latest"
	if !containsImage([]string{"${meta.image}", "redis"}, local) || containsImage([]string{"redis:7"}, local) {
		t.Error("want only redis to match")
	}
}

func testTidyKept(t *testing.T, h *host) {
	f := newGCFixture(t, h, ImageGC{Enabled: true, Delay: time.Hour, DiskPercent: 80})
	kept, released := f.pulled("kept", 9*time.Hour).name(), f.pulled("released", 2*time.Hour).name()
	f.label(released, labelKept, "true")
	for _, name := range []string{kept, released} {
		if err := f.d.KeepCopy(f.ctx, name, name == kept); err != nil {
			t.Fatal(err)
		}
	}

	f.tidy(82)
	if !f.has(kept) || f.has(released) {
		t.Errorf("kept %t, released %t", f.has(kept), f.has(released))
	}

	f.short = true
	f.tidy(95)
	if f.has(kept) || f.d.SpareRoom() != 0 {
		t.Errorf("while space is short: kept %t, room for %d bytes", f.has(kept), f.d.SpareRoom())
	}
}
