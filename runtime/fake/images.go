package fake

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// Image operation names for Driver.Fail and Machine.Hook.
const (
	OpImport = "ImportImage"
	OpFetch  = "FetchImage"
	OpRead   = "ReadBlob" // each read of a blob that another machine requested
	// OpResolve is the resolution of a tag by the simulated registry.
	OpResolve = "ResolveImage"
)

const (
	// fakeMedia is the media type of a simulated image.
	fakeMedia = "application/vnd.drover.fake.image"
	// blobBytes is the size of the blobs that a simulated image is split into.
	blobBytes = 64 << 10
	// maxFakeImage limits the size of an archive.
	maxFakeImage = 64 << 20
	// fetchStall is how long a fetch may go without data.
	fetchStall = 5 * time.Minute
)

var (
	_ runtime.ImageStore    = (*Driver)(nil)
	_ runtime.ImagePuller   = (*Driver)(nil)
	_ runtime.ImageResolver = (*Driver)(nil)
	_ runtime.PullWatcher   = (*Driver)(nil)
)

// imageStore holds the images of a machine. A simulated image is a JSON list of blob digests, plus those blobs.
type imageStore struct {
	images  map[string]state.Image
	blobs   map[string][]byte
	partial map[string][]byte // incomplete blobs
	tags    map[string]string // the simulated registry: digests by full name

	published []string // the digests that the simulated registry has
}

// blobRef is one entry of a simulated image's list.
type blobRef struct {
	Digest string
	Size   int64
}

func digestOf(data []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(data)) }

// UseImages sets the source through which the driver finds and fetches the cluster's images.
func (d *Driver) UseImages(src runtime.ImageSource) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.source = src
}

func (d *Driver) imageSource() runtime.ImageSource {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.source
}

// ImportImage accepts any bytes as an image. A first line such as "name: app:1" names it.
func (d *Driver) ImportImage(ctx context.Context, archive io.Reader, name string) ([]state.Image, error) {
	if err := d.beginOp(ctx, OpImport, runtime.TaskID{}); err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(archive, maxFakeImage+1))
	if err != nil {
		return nil, fmt.Errorf("import image: %w: %w", runtime.ErrBadImage, err)
	}
	line, _, _ := bytes.Cut(data, []byte("\n"))
	if embedded, ok := strings.CutPrefix(string(line), "name: "); ok && name == "" {
		name = embedded
	}
	ref, err := state.ParseImage(name)
	if err != nil || ref.Name == "" || len(data) == 0 || len(data) > maxFakeImage {
		return nil, fmt.Errorf("import image: %w: set a name with --name app:1", runtime.ErrBadImage)
	}
	var list []blobRef
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	for chunk := range slices.Chunk(data, blobBytes) {
		p := blobRef{Digest: digestOf(chunk), Size: int64(len(chunk))}
		list = append(list, p)
		d.m.store.blobs[p.Digest] = chunk
	}
	root, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	img := state.Image{
		Digest: digestOf(root), MediaType: fakeMedia, Names: []string{ref.Name}, RootSize: int64(len(root)),
		Size:      int64(len(root) + len(data)),
		Platforms: []string{"fake"},
	}
	d.m.store.blobs[img.Digest] = root
	d.m.store.images[img.Digest] = img
	return []state.Image{img}, nil
}

// NoteImage stores the cluster's record of an image, if the machine has the image.
func (d *Driver) NoteImage(_ context.Context, img state.Image) error {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	if _, ok := d.m.store.images[img.Digest]; ok {
		img.Holders = nil
		d.m.store.images[img.Digest] = img
	}
	return nil
}

// HeldImages returns the complete images.
func (d *Driver) HeldImages(ctx context.Context) ([]state.Image, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	var out []state.Image
	for _, dgst := range slices.Sorted(maps.Keys(d.m.store.images)) {
		if d.m.store.isComplete(dgst) {
			out = append(out, d.m.store.images[dgst])
		}
	}
	return out, nil
}

func (s *imageStore) isComplete(dgst string) bool {
	var list []blobRef
	if err := json.Unmarshal(s.blobs[dgst], &list); err != nil {
		return false
	}
	return !slices.ContainsFunc(list, func(p blobRef) bool { return s.blobs[p.Digest] == nil })
}

// EnsureImage fetches the imported image that a task names. It does nothing if the task names no image or no source is
// set.
func (d *Driver) EnsureImage(ctx context.Context, spec runtime.TaskSpec) (string, error) {
	name, _ := spec.Config["image"].(string)
	src := d.imageSource()
	if name == "" || src == nil || strings.HasPrefix(name, "file://") {
		return name, nil
	}
	ref, err := state.ParseImage(name)
	if err != nil {
		return "", fmt.Errorf("%w: %w", runtime.ErrNotRetryable, err)
	}
	isCached := d.hasImage(ref.Digest) && spec.ImageUser.IsApproved(ref.Digest)
	if ref.Digest != "" && (isCached || d.wasPublished(ref.Digest)) {
		return ref.Digest, nil
	}
	img, err := spec.ImageUser.FindImport(ctx, src, name)
	switch {
	case errors.Is(err, runtime.ErrNotRetryable):
		return "", err
	case err != nil:
		return "", fmt.Errorf("look up image %s in the cluster: %w: %w", name, runtime.ErrUnavailable, err)
	case img == nil:
		return "", fmt.Errorf("image %s was not imported: %w", name, runtime.ErrNotRetryable)
	}
	return img.Digest, d.FetchImage(ctx, img)
}

func (d *Driver) wasPublished(dgst string) bool {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	return slices.Contains(d.m.store.published, dgst)
}

func (d *Driver) hasImage(dgst string) bool {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	_, known := d.m.store.images[dgst]
	return known && d.m.store.isComplete(dgst)
}

// FetchImage copies an imported image to this machine.
func (d *Driver) FetchImage(ctx context.Context, img *runtime.ClusterImage) error {
	if d.hasImage(img.Digest) {
		return nil
	}
	if err := d.beginOp(ctx, OpFetch, runtime.TaskID{}); err != nil {
		return err
	}
	defer d.recordProgress(img, 0)
	f := &runtime.ImageFetch{Source: d.imageSource(), Image: img, Stall: fetchStall,
		Moved: func(n int) { d.recordProgress(img, n) }}
	if err := f.Blob(ctx, img.Digest, img.RootSize, &fakeSink{m: d.m, digest: img.Digest}); err != nil {
		return err
	}
	d.m.mu.Lock()
	root := d.m.store.blobs[img.Digest]
	d.m.mu.Unlock()
	var list []blobRef
	if err := json.Unmarshal(root, &list); err != nil {
		return fmt.Errorf("fetch image: %w: %w", runtime.ErrBadImage, err)
	}
	for _, p := range list {
		if err := f.Blob(ctx, p.Digest, p.Size, &fakeSink{m: d.m, digest: p.Digest}); err != nil {
			return err
		}
	}
	d.m.mu.Lock()
	row := img.Image
	row.Holders = nil
	d.m.store.images[img.Digest] = row
	d.m.mu.Unlock()
	d.imageSource().Stored(img.Digest)
	return nil
}

// Publish makes this machine's simulated registry resolve a full name ("docker.io/library/app:1") to a digest.
func (m *Machine) Publish(name, digest string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.store.tags == nil {
		m.store.tags = map[string]string{}
	}
	m.store.tags[name], m.store.published = digest, append(m.store.published, digest)
}

// ResolveImage queries the simulated registry.
func (d *Driver) ResolveImage(ctx context.Context, config map[string]any) (string, error) {
	name, _ := config["image"].(string)
	ref, err := state.ParseImage(name)
	if err == nil {
		err = d.beginOp(ctx, OpResolve, runtime.TaskID{})
	}
	if err == nil {
		err = ctx.Err() // the hook may have blocked
	}
	if err != nil {
		return "", err
	}
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	if digest := d.m.store.tags[ref.Name]; digest != "" {
		return digest, nil
	}
	return "", errors.New("the image does not exist in the registry")
}

// fetchProgress is the progress of an image fetch.
type fetchProgress struct{ done, total int64 }

// recordProgress records that n bytes of an image have arrived. n == 0 means that the fetch is over.
func (d *Driver) recordProgress(img *runtime.ClusterImage, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fetches == nil {
		d.fetches = map[string]fetchProgress{}
	}
	for _, name := range append(slices.Clone(img.Names), img.Digest) {
		m := d.fetches[name]
		if n > 0 {
			d.fetches[name] = fetchProgress{m.done + int64(n), img.Size}
		} else {
			delete(d.fetches, name)
		}
	}
}

// PullProgress reports how much of a task's image has been received.
func (d *Driver) PullProgress(_ context.Context, spec runtime.TaskSpec) (done, total int64, ok bool) {
	name, _ := spec.Config["image"].(string)
	ref, err := state.ParseImage(name)
	if err != nil {
		return 0, 0, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	m, ok := d.fetches[ref.Digest]
	if !ok {
		m, ok = d.fetches[ref.Name]
	}
	return m.done, m.total, ok
}

// DropImage removes an image.
func (d *Driver) DropImage(_ context.Context, digest string) error {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	delete(d.m.store.images, digest)
	return nil
}

// LoseImage deletes the content of an image, simulating disk corruption.
func (m *Machine) LoseImage(digest string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.store.blobs, digest)
}

// Images returns the digests of the complete images on the machine.
func (m *Machine) Images() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []string
	for _, dgst := range slices.Sorted(maps.Keys(m.store.images)) {
		if m.store.isComplete(dgst) {
			out = append(out, dgst)
		}
	}
	return out
}

// Begun returns the total size of the partially downloaded blobs.
func (m *Machine) Begun() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for _, part := range m.store.partial {
		n += len(part)
	}
	return n
}

// OpenBlob opens a blob of an image.
func (d *Driver) OpenBlob(ctx context.Context, digest string) (runtime.Blob, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	data, ok := d.m.store.blobs[digest]
	if !ok {
		return nil, fmt.Errorf("open %s: %w", digest, runtime.ErrNoContent)
	}
	return fakeBlob{Reader: bytes.NewReader(data), d: d}, nil
}

// fakeBlob is a blob that another machine is reading.
type fakeBlob struct {
	*bytes.Reader
	d *Driver
}

// ReadAt reads from the blob, unless a hook or fault fails it.
func (b fakeBlob) ReadAt(p []byte, off int64) (int, error) {
	if err := b.d.beginOp(context.Background(), OpRead, runtime.TaskID{}); err != nil {
		return 0, err
	}
	return b.Reader.ReadAt(p, off)
}

// Size returns the size of the blob.
func (b fakeBlob) Size() int64 { return b.Reader.Size() }

// Close does nothing.
func (fakeBlob) Close() error { return nil }

// fakeSink receives a blob that is being fetched.
type fakeSink struct {
	m      *Machine
	digest string
}

// Write appends to the partial blob.
func (s *fakeSink) Write(p []byte) (int, error) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	s.m.store.partial[s.digest] = append(s.m.store.partial[s.digest], p...)
	return len(p), nil
}

// Offset returns the number of bytes received.
func (s *fakeSink) Offset() (int64, error) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if data, ok := s.m.store.blobs[s.digest]; ok {
		return int64(len(data)), nil
	}
	return int64(len(s.m.store.partial[s.digest])), nil
}

// Reset discards the partial blob.
func (s *fakeSink) Reset(context.Context) error {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	delete(s.m.store.partial, s.digest)
	return nil
}

// Commit verifies and stores the blob.
func (s *fakeSink) Commit(context.Context) error {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if _, ok := s.m.store.blobs[s.digest]; ok {
		return nil
	}
	data := s.m.store.partial[s.digest]
	if digestOf(data) != s.digest {
		return fmt.Errorf("%s: %w", s.digest, runtime.ErrBadImage)
	}
	delete(s.m.store.partial, s.digest)
	s.m.store.blobs[s.digest] = data
	return nil
}
