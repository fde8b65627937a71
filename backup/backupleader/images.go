package backupleader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

const (
	imageTag  = "image"
	imageFile = "image.tar"

	// holderSilence is how long a node may pause while it sends an image.
	holderSilence = time.Minute
	// maxHolders limits the nodes from which one backup tries to read an image.
	maxHolders = 3
)

// saveImages returns an entry for each imported image, and saves those that the repository lacks. It fails only if
// the location does.
func (s *Service) saveImages(ctx context.Context, l *location, snap *state.Snapshot,
	repository string) ([]state.BackupImage, error) {
	images := slices.DeleteFunc(slices.Collect(snap.Images()), func(img *state.Image) bool { return img.Removed })
	if len(images) == 0 {
		return nil, nil
	}
	stored, err := l.snapshots(ctx, repository)
	if err != nil {
		return nil, err
	}
	s.advance(func(p *api.BackupProgress) { p.Total += len(images) })

	var all []state.BackupImage
	backups := snap.Backups()
	for _, img := range images {
		entry := state.BackupImage{Digest: img.Digest, Bytes: img.Size, Snapshot: backup.ImageSnapshot(backups, img)}
		if !slices.Contains(stored, entry.Snapshot) {
			entry.Snapshot, err = s.saveImage(ctx, l, repository, img)
			if ctx.Err() != nil || ofLocation(err) {
				return nil, errs.First(err, ctx.Err())
			}
			if err != nil {
				entry.Error = err.Error()
			}
		}

		all = append(all, entry)
		s.advance(func(p *api.BackupProgress) { p.Done++ })
	}
	return all, nil
}

// saveImage saves an image from the first holder that delivers it intact, and returns its snapshot.
func (s *Service) saveImage(ctx context.Context, l *location, repository string,
	img *state.Image) (snapshot string, err error) {
	holders := s.cfg.Store.Snapshot().LiveHolders(img)
	if len(holders) == 0 {
		return "", errors.New("no ready node has the image; import it again, or remove it")
	}

	var counted int64
	s.advance(func(p *api.BackupProgress) { p.TotalBytes += img.Size })
	source := restic.Source{Name: imageFile, Tags: []string{imageTag}, Progress: func(done, _ int64) {
		done = min(done, img.Size)
		s.advance(func(p *api.BackupProgress) { p.Bytes += done - counted })
		counted = done
	}}

	for _, holder := range holders[:min(len(holders), maxHolders)] {
		read := func(ctx context.Context, w io.Writer) error { return s.readImage(ctx, holder, img, w) }
		err = l.with(ctx, repository, rest.Append, func(ctx context.Context, repo *restic.Repository) error {
			return pipe(ctx, read, func(r io.Reader) error {
				source.Stdin = r
				saved, err := repo.Backup(ctx, source)
				snapshot = saved.Snapshot
				return err
			})
		})
		if err == nil {
			return snapshot, nil
		}
		if ofLocation(err) {
			break
		}
	}
	return "", err
}

// readImage writes the archive of an image that a node holds.
func (s *Service) readImage(ctx context.Context, holder *state.Node, img *state.Image, w io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(holderSilence, func() { cancel(fmt.Errorf("no data for %s", holderSilence)) })
	defer silence.Stop()

	out := writerFunc(func(p []byte) (int, error) {
		silence.Stop() // a slow upload is not the holder's fault
		defer silence.Reset(holderSilence)
		return w.Write(p)
	})
	err := backup.WriteImageArchive(out, img, func(digest string) (io.ReadCloser, error) {
		return s.cfg.Peer(holder.PeerAddr).ReadImageBlob(ctx, digest, 0)
	})
	if err != nil {
		return fmt.Errorf("read the image from node %s: %w", holder.Name, errs.First(context.Cause(ctx), err))
	}
	return nil
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// pipe passes the output of produce to consume, and returns the earlier of their errors. consume gets io.EOF only if
// produce has succeeded.
func pipe(ctx context.Context, produce func(context.Context, io.Writer) error, consume func(io.Reader) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	r, w := io.Pipe()

	var wg sync.WaitGroup
	wg.Go(func() {
		err := produce(ctx, w)
		if err != nil {
			fail(err)
		}
		w.CloseWithError(err)
	})

	// An HTTP client would close r before it returns its error.
	if err := consume(io.NopCloser(r)); err != nil {
		fail(err)
	}
	r.Close()
	wg.Wait()
	return context.Cause(ctx)
}
