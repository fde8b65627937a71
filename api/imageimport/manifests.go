package imageimport

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/state"
)

// maxManifestBytes limits the size of an index or a manifest.
const maxManifestBytes = 4 << 20

// manifest has the references of an index or a manifest.
type manifest struct {
	Manifests, Layers []Layer
	Config            *Layer
}

// ReadBlobs returns the blobs of an image, as Store.ImportedBlobs does. It opens only indexes and manifests.
func ReadBlobs(img *state.Image, open func(digest string) (io.ReadCloser, error)) (Blobs, error) {
	blobs := Blobs{}
	for queue := []Layer{{img.Digest, img.RootSize}}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		if _, seen := blobs[next.Digest]; seen || slices.Contains(img.Missing, next.Digest) {
			continue
		}
		blobs[next.Digest] = next.Size

		m, err := readManifest(next, open)
		if err != nil {
			return nil, fmt.Errorf("read manifest %s: %w", next.Digest, err)
		}
		queue = append(queue, m.Manifests...)
		if m.Config != nil {
			blobs[m.Config.Digest] = m.Config.Size
		}
		for _, l := range m.Layers {
			blobs[l.Digest] = l.Size
		}
	}
	return blobs, nil
}

func readManifest(blob Layer, open func(digest string) (io.ReadCloser, error)) (m manifest, err error) {
	r, err := open(blob.Digest)
	if err != nil {
		return m, err
	}
	defer func() { _ = r.Close() }() // read-only

	text, err := io.ReadAll(io.LimitReader(r, maxManifestBytes))
	if err != nil {
		return m, err
	}
	if got := fmt.Sprintf("sha256:%x", sha256.Sum256(text)); got != blob.Digest {
		return m, fmt.Errorf("its content has the digest %s", got)
	}
	err = json.Unmarshal(text, &m)
	return m, err
}
