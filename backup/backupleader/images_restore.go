package backupleader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// imageRetry is the first delay after a failed restore. It doubles up to maxImageDoublings times.
	imageRetry, maxImageDoublings = 2 * time.Second, 7
	// imageStall is how long a restore may make no progress. A node unpacks the image after its last byte.
	imageStall = 15 * time.Minute
)

// imageAttempts counts the failed restores of an image.
type imageAttempts struct {
	failures int
	next     time.Time
}

// RestoreImages restores the images that no ready node has, one at a time, until ctx is canceled. Replication then
// makes the other copies.
func (s *Service) RestoreImages(ctx context.Context) error {
	const code = state.ConditionImageRestoreFailing
	defer s.cfg.Conditions.Retain(code)

	attempts := map[string]imageAttempts{}
	for pause.Aligned(ctx, checkInterval) == nil {
		snap := s.cfg.Store.Snapshot()
		maps.DeleteFunc(attempts, func(digest string, _ imageAttempts) bool { return !imageLost(snap, digest) })
		s.cfg.Conditions.Retain(code, slices.Collect(maps.Keys(attempts))...)

		img := nextImage(snap, attempts, time.Now())
		if img == nil {
			continue
		}
		failures := attempts[img.Digest].failures
		err := s.restoreImage(ctx, snap, img, failures)
		delay := imageRetry << min(failures, maxImageDoublings)
		attempts[img.Digest] = imageAttempts{failures + 1, time.Now().Add(delay)}

		if err != nil && ctx.Err() == nil && imageLost(s.cfg.Store.Snapshot(), img.Digest) {
			s.cfg.Log.Warn("cannot restore an image", "digest", img.Digest, "error", err)
			s.cfg.Conditions.Observe(code, img.Digest, fmt.Errorf("image %s: %w", state.ShortDigest(img.Digest), err))
		}
	}
	return ctx.Err()
}

func imageLost(snap *state.Snapshot, digest string) bool {
	img := snap.Image(digest)
	return img != nil && backup.ImageNeedsRestore(snap, img)
}

// nextImage returns the image to restore now, or nil. Those that jobs use come first.
func nextImage(snap *state.Snapshot, attempts map[string]imageAttempts, now time.Time) (unused *state.Image) {
	for img := range snap.Images() {
		if now.Before(attempts[img.Digest].next) || !backup.ImageNeedsRestore(snap, img) {
			continue
		}
		if len(snap.ImageUsers(img)) > 0 {
			return img
		}
		unused = img
	}
	return unused
}

// imageTargets returns the nodes that can store an image, in the order to try them.
func imageTargets(snap *state.Snapshot, leaderAddr string) []*state.Node {
	var leader, eligible, others []*state.Node
	for n := range snap.Nodes() {
		switch {
		case n.Status != state.NodeStatusReady || !api.KeepsImages(n):
		case n.Eligibility != state.NodeEligible:
			others = append(others, n)
		case n.PeerAddr == leaderAddr:
			leader = append(leader, n)
		default:
			eligible = append(eligible, n)
		}
	}
	return slices.Concat(leader, eligible, others)
}

// restoreImage streams an image to a node. Each attempt chooses another one.
func (s *Service) restoreImage(ctx context.Context, snap *state.Snapshot, img *state.Image, attempt int) error {
	targets := imageTargets(snap, s.cfg.Gateway)
	if len(targets) == 0 {
		return errors.New("no ready node has a healthy containerd driver")
	}
	node := targets[attempt%len(targets)]
	l, err := s.open(snap)
	if err != nil {
		return err
	}
	defer s.pruning.pause()()

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	wg.Go(func() { cancel(s.watchImageTarget(ctx, node)) })
	stall := time.AfterFunc(imageStall, func() { cancel(fmt.Errorf("no progress for %s", imageStall)) })
	defer stall.Stop()

	s.cfg.Log.Info("restoring an image", "digest", img.Digest, "node", node.Name)
	snapshot := backup.ImageSnapshot(snap.Backups(), img)
	repository := referenced(snap).repositoryWith(snapshot)
	dump := func(ctx context.Context, w io.Writer) error {
		out := writerFunc(func(p []byte) (int, error) {
			stall.Reset(imageStall)
			return w.Write(p)
		})
		return l.with(ctx, repository, rest.Read, func(ctx context.Context, repo *restic.Repository) error {
			err := repo.Dump(ctx, snapshot, imageFile, out)
			if restic.IsDamage(err) {
				s.suspect(ctx, l, repository, err)
			}
			return err
		})
	}
	return pipe(ctx, dump, func(r io.Reader) error {
		if err := s.cfg.Peer(node.PeerAddr).RestoreImage(ctx, img.Digest, r); err != nil {
			return nodeError(node.Name, err)
		}
		return nil
	})
}

// watchImageTarget returns an error as soon as a node is no longer ready.
func (s *Service) watchImageTarget(ctx context.Context, node *state.Node) error {
	for pause.For(ctx, checkInterval) == nil {
		if n := s.cfg.Store.Snapshot().Node(node.ID); n == nil || n.Status != state.NodeStatusReady {
			return fmt.Errorf("node %s is no longer ready", node.Name)
		}
	}
	return ctx.Err()
}
