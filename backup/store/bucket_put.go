package store

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/minio/minio-go/v7"

	"github.com/drover-io/drover/internal/errs"
)

// Put streams an object, unless the bucket demands Content-MD5, as it does with Object Lock. That header costs a
// temporary file and two seconds of CPU time per gigabyte.
func (b *bucket) Put(ctx context.Context, name string, r io.Reader, size int64, sum string) error {
	send := func(r io.Reader, digest string) error {
		// The signature covers sum. The option only turns off the signing of chunks, which some servers lack.
		opts := minio.PutObjectOptions{DisableContentSha256: true}
		_, err := b.core.PutObject(ctx, b.Bucket, b.key(name), r, size, digest, sum, opts)
		return err
	}

	content, repeatable := r.(io.ReaderAt)
	if !b.needsMD5.Load() {
		err := send(r, "")
		rejected := minio.ToErrorResponse(err).StatusCode == http.StatusBadRequest // servers differ in the code
		if !rejected {
			return b.explainUpload(ctx, name, err)
		}

		b.needsMD5.Store(true)
		if !repeatable { // restic retries after this cause
			return fmt.Errorf("%w: %s rejects an upload: %w", ErrUnreachable, b, err)
		}
	}

	if !repeatable {
		file, err := b.spool(r)
		if err != nil {
			return fmt.Errorf("buffer an upload on the leader: %w", err)
		}
		defer file.Close() // already deleted
		content = file
	}

	digest := md5.New()
	if _, err := io.Copy(digest, io.NewSectionReader(content, 0, size)); err != nil {
		return err
	}
	err := send(io.NewSectionReader(content, 0, size), base64.StdEncoding.EncodeToString(digest.Sum(nil)))
	return b.explainUpload(ctx, name, err)
}

// explainUpload is like explain. Backblaze B2 and Garage deny uploads to a full bucket as they do for a read-only key,
// but still allow deletions. The error then matches both causes.
func (b *bucket) explainUpload(ctx context.Context, name string, err error) error {
	explained := b.explain(ctx, name, err, ErrReadOnly)
	if !errors.Is(explained, ErrReadOnly) || b.Remove(ctx, probePrefix+"deletion") != nil {
		return explained
	}
	return fmt.Errorf("%w (%s), or %w", ErrFull, remedies[ErrFull], explained)
}

// spool copies r to a file that has no name.
func (b *bucket) spool(r io.Reader) (*os.File, error) {
	if err := os.MkdirAll(b.tempDir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(b.tempDir, "upload-")
	if err != nil {
		return nil, err
	}

	if err = os.Remove(file.Name()); err == nil {
		_, err = io.Copy(file, r)
	}
	if err != nil {
		return nil, errs.First(err, file.Close())
	}
	return file, nil
}
