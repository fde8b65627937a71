package images

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
)

// MaxDescriptionBytes limits an index, manifest or config that is read from a registry.
const MaxDescriptionBytes = 4 << 20

// RemotePlatforms returns the sorted platforms of an image in a registry, or nil if the image does not state them all.
// It downloads the index, or else the manifest and the config.
func RemotePlatforms(ctx context.Context, f remotes.Fetcher, root ocispec.Descriptor) (names []string, err error) {
	var top struct {
		Manifests []ocispec.Descriptor
		Config    ocispec.Descriptor
	}
	if err := fetchJSON(ctx, f, root, &top); err != nil {
		return nil, err
	}

	if c8dimages.IsManifestType(root.MediaType) && c8dimages.IsConfigType(top.Config.MediaType) {
		var p ocispec.Platform
		if err := fetchJSON(ctx, f, top.Config, &p); err != nil {
			return nil, err
		}
		top.Manifests = []ocispec.Descriptor{{Platform: &p}}
	}

	for _, m := range top.Manifests {
		switch p := m.Platform; {
		case p == nil || p.Architecture == "": // containerd tries it on every platform
			return nil, nil
		case p.OS != "unknown" && p.Architecture != "unknown": // otherwise it is an attestation
			names = append(names, platforms.Format(platforms.Normalize(*p)))
		}
	}
	return sortedStrings(names), nil
}

// RemoteManifests returns the entries of an image's index as ARCHITECTURE=DIGEST, or nil if it has no index or does not
// state all platforms.
func RemoteManifests(ctx context.Context, f remotes.Fetcher, root ocispec.Descriptor) (entries []string, err error) {
	var index ocispec.Index
	if err := fetchJSON(ctx, f, root, &index); err != nil {
		return nil, err
	}

	for _, m := range index.Manifests {
		if m.Platform == nil || m.Platform.Architecture == "" {
			return nil, nil
		}
		entries = append(entries, platforms.Normalize(*m.Platform).Architecture+"="+m.Digest.String())
	}
	return sortedStrings(entries), nil
}

// fetchJSON downloads, verifies and decodes a small blob.
func fetchJSON(ctx context.Context, f remotes.Fetcher, desc ocispec.Descriptor, into any) error {
	if err := CheckDescriptor(desc); err != nil {
		return err
	}
	body, err := f.Fetch(ctx, desc)
	if err != nil {
		return err
	}
	defer body.Close()

	text, err := io.ReadAll(io.LimitReader(body, min(desc.Size, MaxDescriptionBytes)))
	if err != nil {
		return err
	}
	if digest.FromBytes(text) != desc.Digest {
		return fmt.Errorf("%w: %s is too large, or does not match its digest", runtime.ErrBadImage, desc.Digest)
	}
	return json.Unmarshal(text, into)
}
