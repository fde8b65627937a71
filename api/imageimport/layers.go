package imageimport

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/state"
)

const (
	// OmittedRecord is the PAX record of an empty entry that stands for a stored blob. Its value is the digest.
	OmittedRecord = "DROVER.omitted"
	// MaxLayers limits the layers in a Question.
	MaxLayers = 5000

	// minLayerBytes is the size from which a file is larger than the entry that would replace it.
	minLayerBytes = 4 << 10
	// maxListBytes limits the size of an archive's list of images.
	maxListBytes = 4 << 20
)

// ErrLayerMissing means that an archive omits a layer that belongs to no imported image on the node.
var ErrLayerMissing = errors.New("the upload omits a layer that no imported image on this node has")

// Layer is a file of an archive.
type Layer struct {
	Digest string
	Size   int64
}

// Question lists the layers that a client is about to upload.
type Question struct {
	Layers []Layer
	// Expendable are the digests of the images that the client would remove to make room in a share, in that order.
	Expendable []string `json:",omitempty"`
}

// Answer lists the digests that an upload to a node may omit.
type Answer struct {
	NodeID string
	Stored []string
	Remove []string `json:",omitempty"` // those of Question.Expendable that must go first
}

// Archive is a file with images, which may be compressed.
type Archive struct {
	file       *io.SectionReader
	layers     map[int]Layer // by the number of the entry
	names      []string
	compressed bool
}

// Scan finds the layers of an archive. It does not validate it, because the node does.
func Scan(ctx context.Context, file io.ReaderAt, size int64) (*Archive, error) {
	a := &Archive{file: io.NewSectionReader(file, 0, size), layers: map[int]Layer{}}
	_, err := tar.NewReader(io.NewSectionReader(file, 0, size)).Next()
	a.compressed = err != nil
	listed := a.listedDigests(ctx)

	return a, a.walk(ctx, func(n int, h *tar.Header, content io.Reader) error {
		name := path.Clean(h.Name)
		switch {
		case h.Typeflag != tar.TypeReg:
		case name == "manifest.json" || name == "index.json":
			a.names = append(a.names, namesIn(content)...)
		case h.Size >= minLayerBytes && len(a.layers) < MaxLayers:
			digest, err := digestOf(name, listed, content)
			a.layers[n] = Layer{Digest: digest, Size: h.Size}
			return err
		}
		return nil
	})
}

// walk calls visit with each entry. It skips the content that visit does not read.
func (a *Archive) walk(ctx context.Context, visit func(n int, h *tar.Header, content io.Reader) error) error {
	file := io.NewSectionReader(a.file, 0, a.file.Size())
	var entries interface {
		io.Reader
		Next() (*tar.Header, error)
	} = tar.NewReader(file)
	if a.compressed {
		plain, err := archive.Detect(ctx, file)
		if err != nil {
			return err
		}
		defer plain.Close()
		entries = archive.NewReader(plain, archive.Limits{}) // verifies the checksum at the end
	}

	for n := 0; ctx.Err() == nil; n++ {
		h, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = visit(n, h, entries)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

var blobPath = regexp.MustCompile(`^blobs/sha256/([0-9a-f]{64})$`)

// digestOf reads a file only if neither its name nor the archive's list states its digest.
func digestOf(name string, listed map[string]string, content io.Reader) (string, error) {
	if digest := listed[name]; digest != "" {
		return digest, nil
	}
	if m := blobPath.FindStringSubmatch(name); m != nil {
		return "sha256:" + m[1], nil
	}

	hash := sha256.New()
	_, err := io.CopyBuffer(hash, content, make([]byte, 256<<10))
	return fmt.Sprintf("sha256:%x", hash.Sum(nil)), err
}

// namesIn returns the fully qualified names in manifest.json or index.json.
func namesIn(r io.Reader) (names []string) {
	var saved []struct{ RepoTags []string }
	var index struct {
		Manifests []struct{ Annotations map[string]string }
	}
	text, _ := io.ReadAll(io.LimitReader(r, maxListBytes)) // the next entry reports a truncated file
	_, _ = json.Unmarshal(text, &saved), json.Unmarshal(text, &index)

	var found []string
	for _, img := range saved {
		found = append(found, img.RepoTags...)
	}
	for _, m := range index.Manifests {
		found = append(found, m.Annotations["io.containerd.image.name"],
			m.Annotations["org.opencontainers.image.ref.name"])
	}

	for _, name := range found {
		if ref, err := state.ParseImage(name); err == nil && strings.ContainsAny(name, "/:") {
			names = append(names, ref.Name)
		}
	}
	return names
}

// Names returns the distinct names of the archive's images.
func (a *Archive) Names() []string { return slices.Compact(slices.Sorted(slices.Values(a.names))) }

// Layers returns the files that are worth omitting.
func (a *Archive) Layers() []Layer { return slices.Collect(maps.Values(a.layers)) }

// Omit writes the archive without the layers that have the given digests. It is compressed if the original is.
func (a *Archive) Omit(ctx context.Context, w io.Writer, digests []string) error {
	if !a.compressed {
		return a.write(ctx, w, digests)
	}

	zipped, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	if err := a.write(ctx, zipped, digests); err != nil {
		return err
	}
	return zipped.Close()
}

func (a *Archive) write(ctx context.Context, w io.Writer, omitted []string) error {
	out := tar.NewWriter(w)
	err := a.walk(ctx, func(n int, h *tar.Header, content io.Reader) error {
		if h.Typeflag == tar.TypeXGlobalHeader {
			return nil
		}

		entry := &tar.Header{Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size, Mode: h.Mode}
		if l, ok := a.layers[n]; ok && slices.Contains(omitted, l.Digest) {
			entry.Size, entry.PAXRecords = 0, map[string]string{OmittedRecord: l.Digest}
			return out.WriteHeader(entry)
		}

		if err := out.WriteHeader(entry); err != nil {
			return err
		}
		_, err := io.Copy(out, content)
		return err
	})
	if err != nil {
		return err
	}
	return out.Close()
}
