package containerd

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// labelImageCheck records whether a container's layers are those of its image's archive or registry. It outlasts the
// image, as the container's files do. It is absent until an image that version 0.5.0 has stored is verified.
const (
	labelImageCheck = "drover.image-check"
	imageValid      = "valid"
	imageInvalid    = "invalid"

	uncheckedFilter = `labels."` + labelImageCheck + `"!=` + imageValid
)

// UnverifiedTasks implements imageshare.Store.
func (d *Driver) UnverifiedTasks(ctx context.Context) (tasks []imageshare.UnverifiedTask, err error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}

	all, err := d.ownContainers(ctx, s, uncheckedFilter)
	for _, c := range all {
		tasks = append(tasks, imageshare.UnverifiedTask{
			AllocID: c.Labels[runtime.LabelAlloc], Task: c.Labels[runtime.LabelTask],
			Image: c.Image, Invalid: c.Labels[labelImageCheck] == imageInvalid,
		})
	}
	return tasks, err
}

// VerifyImage implements imageshare.Store.
func (d *Driver) VerifyImage(ctx context.Context, image string) (pull string, err error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return "", err
	}
	img, err := s.GetImage(ctx, image)
	if err != nil {
		return "", images.WrapDaemonError(err, "look up the image")
	}
	users, err := d.ownContainers(ctx, s, uncheckedFilter, "image=="+quote(image))
	if err != nil {
		return "", err
	}

	invalid, err := s.hasForeignLayers(ctx, img)
	if err != nil {
		return "", images.WrapDaemonError(err, "verify image %s", img.Target().Digest)
	}
	result := imageValid
	if invalid {
		result = imageInvalid
	} else if d.grants(image) != nil {
		return pinnedName(img.Metadata()), nil
	}

	diffIDs, err := img.RootFS(ctx)
	if err != nil {
		return "", images.WrapDaemonError(err, "read image %s", img.Target().Digest)
	}

	var errs []error
	for _, c := range users {
		if c.Labels[labelImageCheck] == "" {
			errs = append(errs, s.recordImageCheck(ctx, c, diffIDs, result))
		}
	}
	return "", errors.Join(errs...)
}

// verifyWithRegistry verifies the pulled image of a container by pulling its digest again.
func (d *Driver) verifyWithRegistry(ctx context.Context, s *session, id string, o taskconfig.Options) error {
	c, err := s.ContainerService().Get(ctx, id)
	if err != nil {
		return images.WrapDaemonError(err, "look up container %s", id)
	}
	img, err := s.GetImage(ctx, c.Image)
	if err != nil {
		return images.WrapDaemonError(err, "look up the image")
	}
	if pinnedName(img.Metadata()) != o.Image {
		return imageshare.ErrReplaced
	}

	// If the name moves during the pull, the image's config may be garbage-collected by the time the pull has failed.
	diffIDs, err := img.RootFS(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "read image %s", img.Target().Digest)
	}

	if d.lacksVerifiedGrant(img, o.ImageUser.Tenant) {
		err = d.verifyGrant(ctx, s, img, o)
	}
	if errors.Is(err, errFalseDiffID) {
		return errors.Join(s.rejectCached(ctx, img), s.recordImageCheck(ctx, c, diffIDs, imageInvalid))
	}
	if err != nil {
		return err
	}
	return s.recordImageCheck(ctx, c, diffIDs, imageValid)
}

// rejectCached makes the next use of an image pull it again, unless its name has moved to another image.
func (s *session) rejectCached(ctx context.Context, img client.Image) error {
	if moved, err := s.nameHasMoved(ctx, img); moved || err != nil {
		return err
	}
	return s.flagImage(ctx, img.Name(), labelDamaged, true)
}

// nameHasMoved reports whether the name of an image now refers to another digest.
func (s *session) nameHasMoved(ctx context.Context, img client.Image) (bool, error) {
	current, err := s.GetImage(ctx, img.Name())
	if err != nil {
		return false, images.WrapDaemonError(err, "look up the image")
	}
	return current.Target().Digest != img.Target().Digest, nil
}

// verifyGrant pulls an image by its digest, and copies the verified grants to its name, unless that has moved.
func (d *Driver) verifyGrant(ctx context.Context, s *session, img client.Image, o taskconfig.Options) error {
	named, err := reference.ParseDockerRef(o.Image)
	if err != nil {
		return err
	}

	id := img.Target().Digest.String()
	if !d.grants(o.Image).isVerified(o.ImageUser.Tenant, id) {
		if _, err := d.pullShared(ctx, s, named, o); err != nil {
			return err
		}
	}

	defer d.copiesChanged()
	if moved, err := s.nameHasMoved(ctx, img); moved || err != nil {
		return err
	}

	verified := imageGrants{}
	for _, tenant := range d.grants(o.Image).verifiedTenants(id) {
		verified[verifiedPrefix+tenant] = id
	}
	return d.addGrants(img.Name(), verified)
}

// recordImageCheck labels a container if it has the image's layers. The image's name may have moved since its creation.
func (s *session) recordImageCheck(ctx context.Context, c containers.Container, diffIDs []digest.Digest,
	result string) error {
	snapshot, err := s.SnapshotService(c.Snapshotter).Stat(ctx, c.SnapshotKey)
	if err != nil {
		return images.WrapDaemonError(err, "look up the files of container %s", c.ID)
	}
	if snapshot.Parent != identity.ChainID(diffIDs).String() {
		return imageshare.ErrReplaced
	}

	c.Labels[labelImageCheck] = result
	_, err = s.ContainerService().Update(ctx, c, "labels."+labelImageCheck)
	return images.WrapDaemonError(err, "label container %s", c.ID)
}

// hasForeignLayers reports whether the node can tell that an image has layers that its archive or registry lacked.
func (s *session) hasForeignLayers(ctx context.Context, img client.Image) (bool, error) {
	err := errors.Join(checkPlatformImported(ctx, img), s.verifyBottomLayer(ctx, img))
	if errors.Is(err, runtime.ErrNotRetryable) || errors.Is(err, errChainID) {
		return true, nil
	}

	unverifiedFile := strings.HasPrefix(img.Name(), fileImagePrefix) && img.Labels()[labelLayersVerified] == ""
	fromArchive := unverifiedFile || isUnverifiedImport(img)
	if err != nil || !fromArchive {
		return false, err
	}

	cs := img.ContentStore()
	blobs, _, err := images.PlatformBlobs(ctx, cs, img.Target())
	if err == nil {
		err = verifyLayers(ctx, img)
	}
	if errors.Is(err, runtime.ErrBadImage) {
		err = findDamage(ctx, cs, blobs) // the cause may be the disk
		return err == nil, err
	}

	pulled := func(id string) bool { return wasPulled(ctx, cs, digest.Digest(id)) }
	if err == nil && unverifiedFile && slices.ContainsFunc(blobs, pulled) {
		err = errors.New("its file may lack a layer that this node has pulled; the task's next start checks that")
	}
	return false, err
}

// findDamage returns errDamaged if a blob does not match its digest.
func findDamage(ctx context.Context, cs content.Store, blobs []string) error {
	for _, id := range blobs {
		damaged, err := images.BlobDamaged(ctx, cs, digest.Digest(id))
		if damaged {
			return errDamaged
		}
		if err != nil {
			return err
		}
	}
	return nil
}
