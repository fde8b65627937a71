package runtime_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// slowPeer is a node that has one image and serves it slowly.
type slowPeer struct {
	store *fake.Driver
	image *runtime.ClusterImage
	pause time.Duration // before each read
}

func newSlowPeer(t *testing.T, size int, pause time.Duration) *slowPeer {
	t.Helper()
	p := &slowPeer{store: fake.New(fake.NewMachine()), pause: pause}
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(i >> (16 + 8*(i%2))) // make every blob distinct
	}
	got, err := p.store.ImportImage(t.Context(), bytes.NewReader(data), "app:1")
	if err != nil {
		t.Fatal(err)
	}
	p.image = &runtime.ClusterImage{Image: got[0], From: []runtime.ImageHolder{{NodeID: "peer", Name: "peer",
		Up: true}}}
	return p
}

func (p *slowPeer) FindImage(context.Context, string, string) (*runtime.ClusterImage, error) {
	return p.image, nil
}

func (p *slowPeer) ReadBlob(ctx context.Context, _ runtime.ImageHolder, digest string, offset int64) (io.ReadCloser,
	error) {
	b, err := p.store.OpenBlob(ctx, digest)
	if err != nil {
		return nil, err
	}
	return io.NopCloser(&slowReader{io.NewSectionReader(b, offset, b.Size()-offset), p.pause}), nil
}

func (p *slowPeer) Stored(string) {}

type slowReader struct {
	io.Reader
	pause time.Duration
}

func (r *slowReader) Read(b []byte) (int, error) {
	time.Sleep(r.pause) // virtual time
	return r.Reader.Read(b)
}

// downloadMessages polls every half second until the allocation has the given status, and returns the distinct download
// messages in order.
func downloadMessages(t *testing.T, h *harness, until string) (seen []string) {
	t.Helper()
	for range 1000 {
		h.sleep(time.Second / 2)
		a := h.view(allocID)
		n := 0
		for _, e := range a.Tasks["a"].Events {
			if e.Type != runtime.EventDownloading {
				continue
			}
			n++
			if !slices.Contains(seen, e.Message) {
				seen = append(seen, e.Message)
			}
		}
		if n > 1 {
			t.Fatalf("one download produced %d events: %s", n, describe(a))
		}
		if a.Status == until {
			return seen
		}
	}
	t.Fatalf("never %s: %q", until, seen)
	return nil
}

// TestDownloadProgress checks that progress is a single event that is updated a limited number of times.
func TestDownloadProgress(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.driver.UseImages(newSlowPeer(t, 30<<20, time.Second/8)) // 480 blobs take a minute
		h.run(service(task("a", conf{"image": "app:1"})))
		seen := downloadMessages(t, h, "running")
		if len(seen) < 6 || len(seen) > 13 {
			t.Errorf("%d messages: %q", len(seen), seen)
		}
		middle := regexp.MustCompile(`^downloading image app:1: \d+ of 32 MB$`)
		if n := len(seen); seen[0] != "downloading image app:1" || !strings.HasPrefix(seen[n-1],
			"downloaded image app:1, 32 MB in 1m") {
			t.Errorf("first and last: %q", seen)
		} else if i := slices.IndexFunc(seen[1:n-1], func(m string) bool { return !middle.MatchString(m) }); i >= 0 {
			t.Errorf("between: %q", seen)
		}
		if events := h.view(allocID).Tasks["a"].Events; events[len(events)-1].Type != runtime.EventStarted {
			t.Errorf("last event %+v", events[len(events)-1])
		}
	})
}

// TestQuickDownloadHasNoEvent checks that a fast pull adds no event.
func TestQuickDownloadHasNoEvent(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.driver.UseImages(newSlowPeer(t, 1<<20, time.Millisecond))
		h.run(service(task("a", conf{"image": "app:1"})))
		if seen := downloadMessages(t, h, "running"); len(seen) != 0 {
			t.Errorf("download events: %q", seen)
		}
	})
}

// TestDownloadFailure checks that the download event stays and is followed by the error.
func TestDownloadFailure(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		p := newSlowPeer(t, 1<<20, time.Second)
		p.image.From = nil
		h.driver.UseImages(p)
		h.run(service(task("a", conf{"image": "app:1"})))
		h.sleep(6 * time.Minute)
		a := h.view(allocID)
		events := a.Tasks["a"].Events
		i := slices.IndexFunc(events, func(e state.TaskEvent) bool { return e.Type == runtime.EventDownloading })
		j := slices.IndexFunc(events, func(e state.TaskEvent) bool {
			return strings.Contains(e.Message,
				"no remaining node has the image")
		})
		if i < 0 || j < i {
			t.Errorf("events: %s", describe(a))
		}
	})
}

// restoredPeer has its image from a given time on. Until then, the holders are nodes that do not respond.
type restoredPeer struct {
	*slowPeer
	at time.Time
}

func (p restoredPeer) FindImage(context.Context, string, string) (*runtime.ClusterImage, error) {
	if time.Now().Before(p.at) {
		return &runtime.ClusterImage{Image: p.image.Image, From: make([]runtime.ImageHolder, 50), Restoring: true}, nil
	}
	return p.image, nil
}

func (p restoredPeer) ReadBlob(ctx context.Context, from runtime.ImageHolder, digest string,
	offset int64) (io.ReadCloser, error) {
	if !from.Up {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return p.slowPeer.ReadBlob(ctx, from, digest, offset)
}

func TestTaskWaitsForRestoreOfImage(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.driver.UseImages(restoredPeer{newSlowPeer(t, 100, 0), time.Now().Add(20 * time.Minute)})
		h.run(service(task("a", conf{"image": "app:1"})))

		h.sleep(20*time.Minute + 15*time.Second)
		if a := h.view(allocID); a.Status != "running" || a.Tasks["a"].Restarts != 0 {
			t.Errorf("want a running task without restarts: %s", describe(a))
		}
	})
}

// lookupRecorder records each image that is looked up, and whether that is for an allocation's start.
type lookupRecorder struct {
	*slowPeer
	lookups chan string
}

func (r lookupRecorder) FindImage(ctx context.Context, _, name string) (*runtime.ClusterImage, error) {
	r.lookups <- fmt.Sprint(name, " ", imageshare.StartFrom(ctx) != imageshare.Start{})
	return r.image, nil
}

func TestPullImageForRunningTask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		source := lookupRecorder{newSlowPeer(t, 100, 0), make(chan string, 8)}
		h.driver.UseImages(source)
		h.run(service(task("a", conf{"image": "app:1"})))
		downloadMessages(t, h, "running")

		for name, exists := range map[string]bool{"a": true, "unknown": false} {
			err := h.runner.PullImage(t.Context(), runtime.TaskID{AllocID: allocID, Task: name}, "app:2")
			if (err == nil) != exists {
				t.Errorf("task %s: %v", name, err)
			}
		}
		for _, want := range []string{"app:1 true", "app:2 false"} {
			if got := <-source.lookups; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}
