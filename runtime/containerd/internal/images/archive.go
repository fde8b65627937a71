package images

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	specs "github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/sizeof"
	"github.com/drover-io/drover/runtime"
)

// Limits on archives. containerd's own reader has few, so a file of a few megabytes could make it exhaust memory.
const (
	// MaxArchiveEntries limits the entries of one archive, including links and directories.
	MaxArchiveEntries = 20_000
	// MaxArchiveJSON limits the size in bytes of an archive's metadata files.
	MaxArchiveJSON = 4 << 20
	// maxLayers and maxNames limit the layers and names of one image. No file system supports more than 500 layers.
	maxLayers, maxNames = 1000, 1000
	// maxOtherFiles limits the files without a digest in their path. Storing a file is slow, so an archive of something
	// else, such as a file system, must be refused long before its end.
	maxOtherFiles = 200
	// maxPathBytes limits the paths and link targets of an archive together, because they stay in memory.
	maxPathBytes = 4 << 20
	// maxJSONElements limits the list elements of a metadata file. It may have four times as many values.
	maxJSONElements = 50_000
)

// ReadArchive stores the content of an archive, which may be compressed, and returns its index.
func ReadArchive(ctx context.Context, in *ImportStore, r io.Reader) (ocispec.Descriptor, error) {
	plain, err := archive.Detect(ctx, r)
	if errors.Is(err, archive.ErrBusy) {
		return ocispec.Descriptor{}, err
	}
	if err != nil {
		return ocispec.Descriptor{}, fmt.Errorf("%w: %w", runtime.ErrBadImage, err)
	}
	defer plain.Close()

	a := &archiveReader{cs: in, files: map[string]ocispec.Descriptor{}, links: map[string]string{}}
	a.buffer = make([]byte, chunkBytes)
	limits := archive.Limits{Entries: MaxArchiveEntries, Bytes: runtime.MaxImageBytes}
	err = a.store(ctx, archive.NewReader(plain, limits))
	var top ocispec.Descriptor
	if err == nil {
		top, err = a.index(ctx)
	}

	switch {
	case err == nil, errors.Is(err, runtime.ErrBadImage), errors.Is(err, archive.ErrBusy):
		return top, err
	case errors.Is(err, io.ErrUnexpectedEOF):
		return top, fmt.Errorf("%w: the file is truncated, or not a tar archive: %w", runtime.ErrBadImage, err)
	}
	return top, fmt.Errorf("%w: %w", runtime.ErrBadImage, err)
}

// archiveReader reads an OCI layout or the output of docker save.
type archiveReader struct {
	cs     *ImportStore
	buffer []byte

	files  map[string]ocispec.Descriptor // by path in the archive
	links  map[string]string             // link targets by path
	layout ocispec.ImageLayout
	saved  []savedImage

	pathBytes  int
	otherFiles int
}

// savedImage is one image of manifest.json, as docker save writes it.
type savedImage struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// store stores all files of the archive.
func (a *archiveReader) store(ctx context.Context, tr *archive.Reader) error {
	for n := 0; ; n++ {
		hdr, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if n == 0 && errors.Is(err, tar.ErrHeader) {
			return errors.New("not a tar archive; use the output of `docker save`, `podman save` or `skopeo copy … " +
				"oci-archive:FILE`")
		}
		if err != nil {
			return err
		}
		if err := a.storeFile(ctx, hdr, tr); err != nil {
			return fmt.Errorf("read %.200q in the archive: %w", hdr.Name, err)
		}
	}
}

// storeFile stores one entry. Its path is only a map key and never touches the file system.
func (a *archiveReader) storeFile(ctx context.Context, hdr *tar.Header, r io.Reader) error {
	a.pathBytes += len(hdr.Name) + len(hdr.Linkname)
	if a.pathBytes > maxPathBytes {
		return fmt.Errorf("the paths in the archive have more than %d bytes in total", maxPathBytes)
	}

	name := strings.Clone(path.Clean(hdr.Name)) // a substring would keep the whole header in memory
	switch hdr.Typeflag {
	case tar.TypeSymlink:
		a.links[name] = path.Join(path.Dir(name), hdr.Linkname)
		return nil
	case tar.TypeLink:
		a.links[name] = strings.Clone(path.Clean(hdr.Linkname))
		return nil
	case tar.TypeReg:
	default: // a directory, for example
		return nil
	}
	for key := range hdr.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			// Its holes can expand to any size.
			return errors.New("sparse files are not supported")
		}
	}
	switch name {
	case ocispec.ImageLayoutFile:
		return readJSON(r, hdr.Size, &a.layout)
	case "manifest.json":
		return readJSON(r, hdr.Size, &a.saved)
	}

	if id, omitted := hdr.PAXRecords[imageimport.OmittedRecord]; omitted {
		return a.reuse(ctx, name, digest.Digest(id))
	}
	if err := a.cs.reserve(name, hdr.Size); err != nil {
		return err
	}

	if !anyDigest().MatchString(name) {
		a.otherFiles++
	}
	if a.otherFiles > maxOtherFiles {
		return fmt.Errorf("not an image archive: more than %d files have no digest in their path; use the output of "+
			"`docker save`, not of `docker export`", maxOtherFiles)
	}

	id, err := a.storeBlob(ctx, name, hdr.Size, r)
	if err != nil {
		return err
	}
	a.files[name] = ocispec.Descriptor{Digest: id, Size: hdr.Size}
	a.cs.delivered.Add(id)
	return nil
}

func readJSON(r io.Reader, size int64, into any) error {
	if size > MaxArchiveJSON {
		return fmt.Errorf("the file has %d bytes; the limit is %d", size, MaxArchiveJSON)
	}
	text, err := io.ReadAll(r)
	if err := errs.First(err, checkValues(text)); err != nil {
		return err
	}
	return json.NewDecoder(bytes.NewReader(text)).Decode(into)
}

// checkValues rejects a metadata file that would take too much memory to decode.
func checkValues(text []byte) error {
	limit := sizeof.JSONSize{Values: 4 * maxJSONElements, Elements: maxJSONElements}
	if _, err := sizeof.JSON(text, limit); err != nil {
		return fmt.Errorf("%w: a metadata file %w", runtime.ErrBadImage, err)
	}
	return nil
}

// index returns the archive's index, or creates one for the output of docker save, which has none.
func (a *archiveReader) index(ctx context.Context) (ocispec.Descriptor, error) {
	if v := a.layout.Version; v != "" {
		top, ok := a.find(ocispec.ImageIndexFile)
		switch {
		case v != ocispec.ImageLayoutVersion:
			return top, fmt.Errorf("unsupported OCI layout version %.20q; only %s is supported", v,
				ocispec.ImageLayoutVersion)
		case !ok:
			return top, errors.New("the OCI layout has no index.json")
		}
		top.MediaType = ocispec.MediaTypeImageIndex
		return top, checkSize(ctx, a.cs, top, MaxManifestBytes)
	}
	if len(a.saved) == 0 || len(a.saved) > maxArchiveImages {
		return ocispec.Descriptor{},
			fmt.Errorf("unrecognized image format: the archive has neither oci-layout nor a manifest.json with 1 to "+
				"%d images",
				maxArchiveImages)
	}
	index := ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}}
	for _, s := range a.saved {
		entries, err := a.savedImage(ctx, s)
		if err != nil {
			return ocispec.Descriptor{}, err
		}
		index.Manifests = append(index.Manifests, entries...)
	}
	return a.write(ctx, index, ocispec.MediaTypeImageIndex)
}

// find returns the descriptor of a file, following one link.
func (a *archiveReader) find(name string) (ocispec.Descriptor, bool) {
	name = path.Clean(name)
	if to, ok := a.links[name]; ok {
		if _, isFile := a.files[name]; !isFile {
			name = to
		}
	}
	f, ok := a.files[name]
	return f, ok
}

// savedImage stores the manifest of an image and returns one descriptor for each of its names.
func (a *archiveReader) savedImage(ctx context.Context, s savedImage) ([]ocispec.Descriptor, error) {
	if len(s.Layers) > maxLayers || len(s.RepoTags) > maxNames {
		return nil, fmt.Errorf("an image in the archive has %d layers and %d names; the limits are %d and %d",
			len(s.Layers),
			len(s.RepoTags), maxLayers, maxNames)
	}
	config, ok := a.find(s.Config)
	if !ok {
		return nil, fmt.Errorf("the image config %.200q is missing", s.Config)
	}
	config.MediaType = c8dimages.MediaTypeDockerSchema2Config
	layers := make([]ocispec.Descriptor, 0, len(s.Layers))
	for _, name := range s.Layers {
		l, ok := a.find(name)
		if !ok {
			return nil, fmt.Errorf("the image layer %.200q is missing", name)
		}
		var err error
		if l.MediaType, err = a.layerType(ctx, l); err != nil {
			return nil, err
		}
		layers = append(layers, l)
	}
	manifest := struct {
		SchemaVersion int                  `json:"schemaVersion"`
		MediaType     string               `json:"mediaType"`
		Config        ocispec.Descriptor   `json:"config"`
		Layers        []ocispec.Descriptor `json:"layers"`
	}{2, c8dimages.MediaTypeDockerSchema2Manifest, config, layers}
	desc, err := a.write(ctx, manifest, manifest.MediaType)
	if err != nil {
		return nil, err
	}
	if desc.Platform, err = a.platform(ctx, config); err != nil {
		return nil, err
	}
	if len(s.RepoTags) == 0 {
		return []ocispec.Descriptor{desc}, nil
	}
	var all []ocispec.Descriptor
	for _, tag := range s.RepoTags {
		named, err := reference.ParseDockerRef(tag)
		if err != nil {
			return nil, fmt.Errorf("invalid image name %.200q: %w", tag, err)
		}
		d := desc
		d.Annotations = map[string]string{c8dimages.AnnotationImageName: named.String()}
		all = append(all, d)
	}
	return all, nil
}

// layerType returns a layer's media type. The archive does not record compression, so it is detected from the first
// bytes.
func (a *archiveReader) layerType(ctx context.Context, desc ocispec.Descriptor) (string, error) {
	ra, err := a.cs.ReaderAt(ctx, desc)
	if err != nil {
		return "", err
	}
	defer ra.Close()
	head := make([]byte, min(10, desc.Size))
	if _, err := ra.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	if compression.DetectCompression(head) == compression.Uncompressed {
		return c8dimages.MediaTypeDockerSchema2Layer, nil
	}
	return c8dimages.MediaTypeDockerSchema2LayerGzip, nil // the unpacker detects the actual compression
}

// platform returns the platform in an image config, or nil if there is none.
func (a *archiveReader) platform(ctx context.Context, config ocispec.Descriptor) (*ocispec.Platform, error) {
	if err := checkSize(ctx, a.cs, config, maxConfigBytes); err != nil {
		return nil, err
	}
	text, err := content.ReadBlob(ctx, a.cs, config)
	if err != nil {
		return nil, err
	}
	var head imageConfig
	if err := json.Unmarshal(text, &head); err != nil {
		return nil, fmt.Errorf("invalid image config %s: %w", config.Digest, err)
	}
	if head.OS == "" {
		return nil, nil
	}
	p := platforms.Normalize(head.Platform)
	return &p, nil
}

// write stores v as a JSON blob.
func (a *archiveReader) write(ctx context.Context, v any, mediaType string) (ocispec.Descriptor, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	desc := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(text), Size: int64(len(text))}
	a.cs.delivered.Add(desc.Digest)
	err = content.WriteBlob(ctx, a.cs, "manifest-"+desc.Digest.String(), bytes.NewReader(text), desc)
	if errdefs.IsAlreadyExists(err) {
		err = nil
	}
	return desc, err
}
