package backup

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/opencontainers/go-digest"
	specs "github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// maxManifestBytes is the limit that an import applies to each manifest and index.
const maxManifestBytes = 4 << 20

// WriteImageArchive writes an image as a tar archive of an OCI layout. It verifies each blob that open returns.
func WriteImageArchive(w io.Writer, img *state.Image, open func(digest string) (io.ReadCloser, error)) error {
	root := ocispec.Descriptor{MediaType: img.MediaType, Digest: digest.Digest(img.Digest), Size: img.RootSize}
	if !isIndex(root) && !isManifest(root) {
		return fmt.Errorf("unsupported media type %q", root.MediaType)
	}

	a := archive{tar: tar.NewWriter(w), open: open}
	skip := map[digest.Digest]bool{}
	for _, missing := range img.Missing {
		skip[digest.Digest(missing)] = true
	}
	for queue := []ocispec.Descriptor{root}; len(queue) > 0; queue = queue[1:] {
		blob := queue[0]
		if skip[blob.Digest] {
			continue
		}
		skip[blob.Digest] = true

		children, err := a.add(blob)
		if err != nil {
			return fmt.Errorf("blob %s: %w", state.ShortDigest(string(blob.Digest)), err)
		}
		queue = append(queue, children...)
	}

	// The index comes last, so that a truncated archive cannot be imported as an image with fewer platforms.
	index := ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}, Manifests: []ocispec.Descriptor{root}}
	return errs.First(
		a.addJSON(ocispec.ImageLayoutFile, ocispec.ImageLayout{Version: ocispec.ImageLayoutVersion}),
		a.addJSON(ocispec.ImageIndexFile, index),
		a.tar.Close(),
	)
}

func isIndex(d ocispec.Descriptor) bool {
	return d.MediaType == ocispec.MediaTypeImageIndex ||
		d.MediaType == "application/vnd.docker.distribution.manifest.list.v2+json"
}

func isManifest(d ocispec.Descriptor) bool {
	return d.MediaType == ocispec.MediaTypeImageManifest ||
		d.MediaType == "application/vnd.docker.distribution.manifest.v2+json"
}

type archive struct {
	tar  *tar.Writer
	open func(digest string) (io.ReadCloser, error)
}

// add writes a blob, and returns the blobs that it refers to.
func (a archive) add(blob ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	if !isIndex(blob) && !isManifest(blob) {
		return nil, a.copy(blob, io.Discard)
	}
	if blob.Size > maxManifestBytes {
		return nil, fmt.Errorf("the manifest has %d bytes; the limit is %d", blob.Size, maxManifestBytes)
	}

	var text bytes.Buffer
	if err := a.copy(blob, &text); err != nil {
		return nil, err
	}
	if isIndex(blob) {
		var index ocispec.Index
		err := json.Unmarshal(text.Bytes(), &index)
		return index.Manifests, err
	}
	var manifest ocispec.Manifest
	err := json.Unmarshal(text.Bytes(), &manifest)
	return slices.Insert(manifest.Layers, 0, manifest.Config), err
}

// copy writes a blob to the archive and to also.
func (a archive) copy(blob ocispec.Descriptor, also io.Writer) error {
	if !state.ValidDigest(string(blob.Digest)) {
		return digest.ErrDigestInvalidFormat
	}
	content, err := a.open(string(blob.Digest))
	if err != nil {
		return err
	}
	defer content.Close() // only read

	name := path.Join(ocispec.ImageBlobsDir, "sha256", blob.Digest.Encoded())
	hash := digest.SHA256.Digester()
	if err := a.addFile(name, blob.Size, io.TeeReader(content, io.MultiWriter(hash.Hash(), also))); err != nil {
		return err
	}
	if hash.Digest() != blob.Digest {
		return fmt.Errorf("the content is damaged: its digest is %s", state.ShortDigest(string(hash.Digest())))
	}
	return nil
}

func (a archive) addJSON(name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return a.addFile(name, int64(len(text)), bytes.NewReader(text))
}

func (a archive) addFile(name string, size int64, content io.Reader) error {
	if err := a.tar.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o644}); err != nil {
		return err
	}
	n, err := io.Copy(a.tar, io.LimitReader(content, size))
	if err == nil && n < size {
		return io.ErrUnexpectedEOF
	}
	return err
}
