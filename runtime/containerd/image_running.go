package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// labelInvalidImage marks a container with layers that its image's archive or registry did not contain. Only version
// 0.5.0 created such containers. The label outlasts the image, as the container's files do.
const labelInvalidImage = "drover.invalid-image"

// runningImages is the progress of VerifyRunning. Its results are final, because this version verifies an image before
// it creates a container.
type runningImages struct {
	checked sync.Map // the names of the images whose containers have been checked
	passed  atomic.Bool
}

// VerifyRunning implements imageshare.Store. It cannot judge a container whose image version 0.5.0 has removed or
// replaced.
func (d *Driver) VerifyRunning(ctx context.Context) error {
	if d.runningImages.passed.Load() {
		return nil
	}

	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	failure := d.checkContainers(ctx, s)

	invalid, err := d.ownContainers(ctx, s, `labels."`+labelInvalidImage+`"`)
	if err != nil {
		return err
	}
	if len(invalid) == 0 {
		d.runningImages.passed.Store(failure == nil)
		return failure
	}

	allocs := map[string]bool{}
	for _, c := range invalid {
		allocs[shortAllocID(c)] = true
	}
	ids := strings.Join(slices.Sorted(maps.Keys(allocs)), ", ")
	return fmt.Errorf("an invalid image may have exposed the files of private images; rotate the secrets in "+
		"those, and stop only the jobs of these allocations: %s", ids)
}

// shortAllocID names a container for readers of the node, who may not be allowed to see its job.
func shortAllocID(c containers.Container) string {
	return fmt.Sprintf("%.8s", c.Labels[runtime.LabelAlloc])
}

// checkBeforeRemoval checks the containers of an image that is about to be removed or replaced. It only logs errors,
// because the replacement may be what repairs them.
func (d *Driver) checkBeforeRemoval(ctx context.Context, s *session, image string) {
	if d.runningImages.passed.Load() {
		return
	}
	if err := d.checkContainers(ctx, s, "image=="+quote(image)); err != nil {
		d.log.Warn("cannot verify the image of a running task", "image", image, "error", err)
	}
}

// checkContainers sets labelInvalidImage on those of the matching containers that need it.
func (d *Driver) checkContainers(ctx context.Context, s *session, filters ...string) error {
	own, err := d.ownContainers(ctx, s, filters...)
	if err != nil {
		return err
	}
	byImage := map[string][]containers.Container{}
	for _, c := range own {
		if _, checked := d.runningImages.checked.Load(c.Image); !checked && c.Labels[labelInvalidImage] == "" {
			byImage[c.Image] = append(byImage[c.Image], c)
		}
	}

	var failure error
	for _, image := range slices.Sorted(maps.Keys(byImage)) {
		users := byImage[image]
		if err := d.checkContainersOf(ctx, s, image, users); err != nil && !errdefs.IsNotFound(err) {
			failure = daemonerr.Wrap(err, "allocation %s", shortAllocID(users[0]))
			continue
		}
		d.runningImages.checked.Store(image, true)
	}
	return failure
}

func (d *Driver) checkContainersOf(ctx context.Context, s *session, image string, users []containers.Container) error {
	img, err := s.GetImage(ctx, image)
	if err != nil || img.Labels()[labelLayersVerified] != "" {
		return err
	}
	if invalid, err := s.hasForeignLayers(ctx, img); !invalid {
		return err
	}

	diffIDs, err := img.RootFS(ctx)
	if err != nil {
		return err
	}
	for _, c := range users {
		if err := d.markInvalid(ctx, s, c, identity.ChainID(diffIDs)); err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// markInvalid labels a container if it has the given layers. The name of its image may have moved since its creation.
func (d *Driver) markInvalid(ctx context.Context, s *session, c containers.Container, chainID digest.Digest) error {
	snapshot, err := s.SnapshotService(c.Snapshotter).Stat(ctx, c.SnapshotKey)
	if err != nil || snapshot.Parent != chainID.String() {
		return err
	}

	d.log.Warn("a task runs from an invalid image", "alloc_id", c.Labels[runtime.LabelAlloc],
		"job", c.Labels[runtime.LabelJob])
	c.Labels[labelInvalidImage] = "true"
	_, err = s.ContainerService().Update(ctx, c, "labels."+labelInvalidImage)
	return err
}

// hasForeignLayers reports whether an image has layers that its archive or registry did not contain.
func (s *session) hasForeignLayers(ctx context.Context, img client.Image) (bool, error) {
	err := errors.Join(checkPlatformImported(ctx, img), s.verifyBottomLayer(ctx, img))
	if errors.Is(err, runtime.ErrNotRetryable) || errors.Is(err, errChainID) {
		return true, nil
	}

	fromArchive := isUnverifiedImport(img) || strings.HasPrefix(img.Name(), fileImagePrefix)
	if err == nil && fromArchive {
		err = verifyLayers(ctx, img)
	}
	if err == nil {
		return false, nil
	}

	// The cause may be the disk. The next start then fetches the image again.
	if damaged, checkErr := hasDamagedBlob(ctx, img); damaged || checkErr != nil {
		return false, checkErr
	}
	if errors.Is(err, runtime.ErrBadImage) {
		return true, nil
	}
	return false, err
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
