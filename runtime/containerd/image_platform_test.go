package containerd

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func newForeignRegistry(t *testing.T) *stubRegistry {
	return newStubRegistry(t, smallImage(t, t.Name(), "s390x"), func(h http.Handler) http.Handler { return h })
}

func TestImagePlatforms(t *testing.T) {
	s := newForeignRegistry(t)
	s.files["/manifests/index"] = stubFile{ocispec.MediaTypeImageIndex, []byte(`{"manifests": [
		{"platform": {"os": "linux", "architecture": "arm", "variant": "v7"}},
		{"platform": {"os": "linux", "architecture": "arm64", "variant": "v8"}},
		{"platform": {"os": "unknown", "architecture": "unknown"}}]}`)}
	s.files["/manifests/vague"] = stubFile{ocispec.MediaTypeImageIndex, []byte(`{"manifests": [
		{"platform": {"os": "linux", "architecture": "arm64"}}, {}]}`)}
	for _, tag := range []string{"index", "vague"} {
		file := s.files["/manifests/"+tag]
		s.files["/manifests/"+digest.FromBytes(file.data).String()] = file
	}

	for tag, want := range map[string]string{"1": "linux/s390x", "index": "linux/arm/v7 linux/arm64", "vague": ""} {
		config := map[string]any{"image": s.host + "/t/probe:" + tag}
		img, err := PullConfig{}.InspectImage(t.Context(), config)
		if err != nil || strings.Join(img.Platforms, " ") != want || img.Indexed != (tag != "1") {
			t.Errorf("tag %s: got %q, %t, %v, want %q", tag, img.Platforms, img.Indexed, err, want)
		}
	}
}

func TestEmulatedArchitectures(t *testing.T) {
	const entry = "\ninterpreter /usr/bin/qemu\nflags: POF\noffset 0\nmagic 7f454c460201010000000000000000000200"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"status": "enabled\n", "qemu-aarch64": "enabled" + entry + "b700\n", "qemu-arm": "disabled" + entry + "2800\n",
		"python3": "enabled\ninterpreter /usr/bin/python3\nflags: \noffset 0\nmagic a70d0d0a\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := emulatedArchitectures(dir); !slices.Equal(got, []string{"arm64"}) {
		t.Errorf("got %q, want arm64", got)
	}
}

func TestPartialImportLeadsToTheSameBuild(t *testing.T) {
	img := &runtime.ClusterImage{Image: state.Image{Digest: "sha256:1", Platforms: []string{"linux/s390x"}}}
	ref := state.ImageRef{Name: "example.com/app:1"}
	if err := checkPartialImport(img, ref); err != nil {
		t.Errorf("a complete import: %v", err)
	}

	img.Missing = []string{"sha256:2"}
	partial, ok := errors.AsType[*partialImportError](checkPartialImport(img, ref))
	if !ok || partial.pinned != "example.com/app:1@sha256:1" {
		t.Errorf("a partial import: got %+v", partial)
	}
}

// testPlatformOfReplacement checks that a foreign image without an index stops no task, and may still be started.
func testPlatformOfReplacement(t *testing.T, h *host) {
	if slices.Contains(emulatedArchitectures(binfmtDir), "s390x") {
		t.Skip("this machine emulates s390x")
	}
	d := pullDriver(t, h, PullConfig{})
	spec := runtime.TaskSpec{Config: map[string]any{"image": newForeignRegistry(t).name()}}

	_, err := d.EnsureImage(imageshare.WithReplacement(t.Context()), spec)
	if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), "--platform") {
		t.Errorf("for a replacement: got %v, want a wrong architecture", err)
	}
	if _, err := d.EnsureImage(t.Context(), spec); err != nil {
		t.Errorf("for a start: %v", err)
	}
}
