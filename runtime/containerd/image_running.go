package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// runningImages holds the results of VerifyRunning.
type runningImages struct {
	mu      sync.Mutex
	invalid map[containerImage]bool // a result outlasts the removal of its image, as containers do
	passed  bool                    // final, because this version verifies an image before it creates a container
}

// containerImage identifies the image of a container. The name alone may have moved to another image.
type containerImage struct{ name, chainID string }

// VerifyRunning implements imageshare.Store. It cannot judge a container whose image has been removed or replaced.
func (d *Driver) VerifyRunning(ctx context.Context) error {
	r := &d.runningImages
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.passed {
		return nil
	}

	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	own, err := s.ContainerService().List(ctx, `labels."`+runtime.LabelNode+`"==`+quote(d.cfg.NodeID))
	if err != nil {
		return daemonerr.Wrap(err, "list containers")
	}

	var failure error
	allocs := map[string]bool{}
	for _, c := range own {
		alloc := fmt.Sprintf("%.8s", c.Labels[runtime.LabelAlloc]) // readers of the node may not see the job
		switch invalid, err := r.isInvalid(ctx, s, c); {
		case invalid:
			allocs[alloc] = true
			d.log.Warn("a task runs from an invalid image", "alloc_id", alloc, "job", c.Labels[runtime.LabelJob])
		case err != nil && !errdefs.IsNotFound(err):
			failure = daemonerr.Wrap(err, "allocation %s", alloc)
		}
	}

	if len(allocs) > 0 {
		ids := strings.Join(slices.Sorted(maps.Keys(allocs)), ", ")
		return fmt.Errorf("an invalid image may have exposed the files of private images; rotate the secrets in "+
			"those, and stop only the jobs of these allocations: %s", ids)
	}
	r.passed = failure == nil
	return failure
}

// isInvalid reports whether a container has layers that its image's archive or registry did not contain.
func (r *runningImages) isInvalid(ctx context.Context, s *session, c containers.Container) (bool, error) {
	snapshot, err := s.SnapshotService(c.Snapshotter).Stat(ctx, c.SnapshotKey)
	if err != nil {
		return false, err
	}
	key := containerImage{c.Image, snapshot.Parent}
	if invalid, known := r.invalid[key]; known {
		return invalid, nil
	}

	img, err := s.GetImage(ctx, c.Image)
	if err != nil || img.Labels()[labelLayersVerified] != "" {
		return false, err
	}
	invalid, err := s.hasForeignLayers(ctx, img, key.chainID)
	if err != nil {
		damaged, checkErr := hasDamagedBlob(ctx, img) // then the next start fetches it again
		if checkErr != nil || !damaged && !errors.Is(err, runtime.ErrBadImage) {
			return false, cmp.Or(checkErr, err)
		}
		invalid = !damaged
	}

	if r.invalid == nil {
		r.invalid = map[containerImage]bool{}
	}
	r.invalid[key] = invalid
	return invalid, nil
}

// hasForeignLayers checks an image if it has the given chain ID. A layer that does not match is a runtime.ErrBadImage,
// because it may be due to the disk.
func (s *session) hasForeignLayers(ctx context.Context, img client.Image, chainID string) (bool, error) {
	diffIDs, err := img.RootFS(ctx)
	if err != nil || identity.ChainID(diffIDs).String() != chainID {
		return false, err
	}

	err = errors.Join(checkPlatformImported(ctx, img), s.verifyBottomLayer(ctx, img))
	if errors.Is(err, runtime.ErrNotRetryable) || errors.Is(err, errChainID) {
		return true, nil
	}

	fromArchive := isUnverifiedImport(img) || strings.HasPrefix(img.Name(), fileImagePrefix)
	if err != nil || !fromArchive {
		return false, err
	}
	return false, verifyLayers(ctx, img)
}

// hasDamagedBlob reports whether a blob of an image is missing or does not match its digest.
func hasDamagedBlob(ctx context.Context, img client.Image) (bool, error) {
	blobs, _, err := images.PlatformBlobs(ctx, img.ContentStore(), img.Target())
	if errdefs.IsNotFound(err) {
		return true, nil
	}

	for _, id := range blobs {
		if damaged, err := images.BlobDamaged(ctx, img.ContentStore(), digest.Digest(id)); damaged || err != nil {
			return damaged, err
		}
	}
	return false, err
}
