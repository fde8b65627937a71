package image

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/images"
)

// uploader sends one archive.
type uploader struct {
	a   *cli.App
	c   *api.Client
	req api.ImageImportRequest

	omitted int64 // bytes that the node already had
}

// sendPath sends a file, or standard input for "-".
func (u *uploader) sendPath(ctx context.Context, path string) (*api.ImageImportResponse, error) {
	if path == "-" {
		return u.sendStream(ctx, u.a.In)
	}

	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read-only

	info, err := f.Stat()
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file; to read from a pipe, pass - and redirect it", path)
	case info.Size() == 0:
		return nil, fmt.Errorf("%s is empty", path)
	}
	return u.sendFile(ctx, f, info.Size())
}

// sendStream keeps a stream in a temporary file, because a layer's digest is known only at its end. If that would take
// more than half of the free space, which the receiving node may share, it sends all layers.
func (u *uploader) sendStream(ctx context.Context, in io.Reader) (*api.ImageImportResponse, error) {
	f, err := os.CreateTemp("", "drover-import-")
	if err != nil {
		res, sendErr := u.send(ctx, u.req, in, -1)
		return res, u.explainUnnamed(sendErr, err.Error())
	}
	_ = os.Remove(f.Name()) // so that a killed process leaves nothing; Windows allows it only after Close
	defer func() { _, _ = f.Close(), os.Remove(f.Name()) }()
	return u.sendVia(ctx, in, f, freeSpace(f)/2)
}

// sendVia is sendStream with an empty file that may grow to limit bytes.
func (u *uploader) sendVia(
	ctx context.Context, in io.Reader, f *os.File, limit int64,
) (*api.ImageImportResponse, error) {
	pipe, w := io.Pipe()
	defer func() { _ = pipe.Close() }()
	defer context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })() // a read of a terminal cannot be interrupted
	go func() {                                                            // ends with the input, or with the process
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()

	buf := make([]byte, 32<<10)
	for size := int64(0); ; {
		n, readErr := pipe.Read(buf)
		if _, err := f.Write(buf[:n]); err != nil || size+int64(n) > limit {
			all := io.MultiReader(io.NewSectionReader(f, 0, size), bytes.NewReader(buf[:n]), pipe)
			res, err := u.send(ctx, u.req, all, -1)
			return res, u.explainUnnamed(err, "there is too little room in "+os.TempDir())
		}
		size += int64(n)

		if errors.Is(readErr, io.EOF) {
			return u.sendFile(ctx, f, size)
		} else if readErr != nil {
			return nil, fmt.Errorf("read standard input: %w", readErr)
		}
	}
}

// sendFile sends an archive. If the namespace is at its limit, it removes old builds.
func (u *uploader) sendFile(ctx context.Context, f io.ReaderAt, size int64) (*api.ImageImportResponse, error) {
	whole := func() (*api.ImageImportResponse, error) {
		u.omitted = 0
		return u.send(ctx, u.req, io.NewSectionReader(f, 0, size), size)
	}
	archive, err := imageimport.Scan(ctx, f, size)
	if err != nil { // the node explains what is wrong
		res, sendErr := whole()
		return res, u.explainUnnamed(sendErr, err.Error())
	}

	res, err := u.sendLayers(ctx, archive, whole)
	if errors.Is(err, api.ErrTooLarge) && u.makeRoom(ctx, archive) {
		return u.sendLayers(ctx, archive, whole)
	}
	return res, err
}

// explainUnnamed adds to a refusal why the request did not state the image's name.
func (u *uploader) explainUnnamed(err error, why string) error {
	if u.req.Name != "" || !errors.Is(err, api.ErrForbidden) {
		return err
	}
	return fmt.Errorf("%w\n  The name could not be read from the archive: %s", err, why)
}

// makeRoom removes the old builds that keep an archive from fitting, and reports whether there were any.
func (u *uploader) makeRoom(ctx context.Context, archive *imageimport.Archive) bool {
	old, _ := u.c.ImagesInTheWay(ctx, u.req, archive.Layers()) // the caller reports that there is no room
	for _, img := range old {
		switch _, err := u.c.RemoveImage(ctx, img.Digest, false, api.WriteOptions{}); {
		case err == nil:
			fmt.Fprintf(u.a.Err, "Removed the old build %s to stay within the namespace's limit.\n",
				images.Label(img))
		case !cli.IsNotFound(err):
			fmt.Fprintf(u.a.Err, "Warning: the old build %s was not removed: %v\n", images.Label(img), err)
		}
	}
	return len(old) > 0
}

// sendLayers sends an archive without the layers that the node has, or else calls whole.
func (u *uploader) sendLayers(
	ctx context.Context, archive *imageimport.Archive, whole func() (*api.ImageImportResponse, error),
) (*api.ImageImportResponse, error) {
	answer, err := u.c.StoredImageLayers(ctx, u.req, archive.Layers())
	names := archive.Names()
	if errors.Is(err, api.ErrForbidden) && u.req.Name == "" && len(names) == 1 {
		u.req.Name = names[0] // without image:write, the request must state the name
		answer, err = u.c.StoredImageLayers(ctx, u.req, archive.Layers())
	}
	switch {
	case errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrTooLarge):
		return nil, err
	case err != nil || len(answer.Stored) == 0: // the upload reports a lasting error
		return whole()
	}

	res, err := u.sendMissing(ctx, archive, answer)
	if errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrUnreachable) { // a layer or the node is gone
		return whole()
	}
	return res, err
}

func (u *uploader) sendMissing(
	ctx context.Context, archive *imageimport.Archive, answer *imageimport.Answer,
) (*api.ImageImportResponse, error) {
	u.omitted = 0
	for _, l := range archive.Layers() {
		if slices.Contains(answer.Stored, l.Digest) {
			u.omitted += l.Size
		}
	}

	r, w := io.Pipe()
	defer func() { _ = r.Close() }()
	go func() { w.CloseWithError(archive.Omit(ctx, w, answer.Stored)) }() // ends when r is closed

	req := u.req
	req.NodeID = answer.NodeID
	return u.send(ctx, req, r, -1)
}

func (u *uploader) send(
	ctx context.Context, req api.ImageImportRequest, archive io.Reader, size int64,
) (*api.ImageImportResponse, error) {
	p := u.a.NewProgressReader(archive, size)
	defer p.Done()
	return u.c.ImportImage(ctx, req, p, size)
}
