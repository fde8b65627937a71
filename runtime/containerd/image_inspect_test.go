package containerd

import (
	"encoding/json"
	"os"
	"slices"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/runtime"
)

func TestInspectImageReadsVolumesThroughAnIndex(t *testing.T) {
	s := newForeignRegistry(t)
	put := func(dir, mediaType string, value any) ocispec.Descriptor {
		data, err := json.Marshal(value)
		noError(t, err)
		desc := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
		s.files[dir+desc.Digest.String()] = stubFile{mediaType, data}
		return desc
	}

	config := put("/blobs/", ocispec.MediaTypeImageConfig,
		ocispec.Image{Config: ocispec.ImageConfig{Volumes: map[string]struct{}{"/db": {}, "/backups": {}}}})
	manifest := put("/manifests/", ocispec.MediaTypeImageManifest, ocispec.Manifest{Config: config})
	manifest.Platform = &ocispec.Platform{OS: "linux", Architecture: "s390x"}
	attestation := ocispec.Descriptor{Platform: &ocispec.Platform{OS: "unknown", Architecture: "unknown"}}
	index := put("/manifests/", ocispec.MediaTypeImageIndex,
		ocispec.Index{Manifests: []ocispec.Descriptor{attestation, manifest}})

	task := map[string]any{"image": s.host + "/t/probe@" + index.Digest.String()}
	got, err := PullConfig{}.InspectImage(t.Context(), task)
	if err != nil || !got.Inspected || !slices.Equal(got.Volumes, []string{"/backups", "/db"}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestImageVolumeHidesNoMountThroughALink(t *testing.T) {
	root := t.TempDir()
	noError(t, os.Symlink("/real", root+"/link"))

	volumes := []runtime.VolumeMount{
		{Source: "/own", Destination: "/link"},
		{Source: "/hiding", Destination: "/real/db", ForImage: true},
		{Source: "/other", Destination: "/other", ForImage: true},
	}
	mounts, err := volumeMounts(volumes)
	noError(t, err)

	got := withoutHidingMounts(root, mounts, volumes)
	if len(got) != 2 || slices.ContainsFunc(got, func(m specs.Mount) bool { return m.Source == "/hiding" }) {
		t.Errorf("got %+v", got)
	}
}
